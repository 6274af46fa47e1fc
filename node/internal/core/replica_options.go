package core

import (
	"strconv"

	"github.com/quorate/quorate/store"
)

// FailureHandler reacts to failed leaders. Its methods must not block.
type FailureHandler interface {
	HandleStall(led *store.Replica)
	HandleReplacement(formerLeader string)
	ExpectsRestart(node string) bool
}

// SetFailureHandler must be called before any replica is opened.
func (c *Core) SetFailureHandler(h FailureHandler) { c.failures = h }

// ReplicaOptions returns the options that shards, witnesses and the control group share.
func (c *Core) ReplicaOptions(group uint32) store.ReplicaOptions {
	name := "group-" + strconv.FormatUint(uint64(group), 10)
	if group == ControlGroup {
		name = "control"
	}
	o := store.ReplicaOptions{Group: group, NodeID: c.ID(), Disk: c.Disk, Logger: c.Log.Named(name),
		Timeout: c.Options.Timeout, Silence: c.SilenceTimeout, Fast: c.FastFailover, OnLeaderKnown: c.Pace.Stir}
	if c.failures != nil {
		o.OnStalled, o.OnReplaced = c.failures.HandleStall, c.failures.HandleReplacement
		o.Restarting = c.failures.ExpectsRestart
	}
	return o
}
