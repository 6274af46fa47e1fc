package membership

import (
	"context"

	"github.com/quorate/quorate/transport/peer"
)

// The tests that need a whole cluster are in package node. This file gives them access to private
// state. Production code must not use it.

// Private methods that the tests call on a running node.
var (
	SaveMeetingForTest  = (*Join).saveMeeting
	EnrollForTest       = (*Join).enroll
	ServeInviteForTest  = (*Join).serveInvite
	ServeJoinForTest    = (*Bootstrap).serveJoin
	LastEntryForTest    = (*Replication).lastEntry
	MayTakeOverForTest  = (*Replication).mayTakeOver
	YieldToProbeForTest = (*Replacement).yieldToProbe
	LastProbeForTest    = (*Replacement).lastProbe
)

// Private values that the tests use.
var (
	ErrJoiningForTest     = errJoining
	ErrNotYetForTest      = errNotYet
	ErrProofNeededForTest = errProofNeeded
)

// Private types that the tests use.
type (
	ProbeRequestForTest = probeRequest
	ProbeTargetForTest  = probeTarget
)

// MeetAndWaitForTest is like Meet, but also waits for a refusal that arrives late, as it can on a
// busy machine.
func MeetAndWaitForTest(ctx context.Context, j *Join, addr string) error {
	m, err := j.beginMeeting(addr, false)
	if err != nil {
		return err
	}
	select {
	case <-m.done:
		return m.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// AddDepartedForTest records a node as sent ahead to another cluster.
func AddDepartedForTest(j *Join, id, addr string) {
	j.ahead.add(id, addr)
}

// KeyringForTest returns the keys that the node accepts.
func KeyringForTest(sec *LinkSecurity) *peer.Keyring {
	return sec.protection.ring
}

// CheckedForTest returns a channel that is closed once the node knows whether it is superseded.
func CheckedForTest(r *Replacement) <-chan struct{} {
	return r.probes.checked
}
