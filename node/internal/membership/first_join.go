package membership

import (
	"context"
	"errors"
	"fmt"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
)

// This file makes a node that belongs to no cluster a member of one. The node is either a founder,
// which has the initial slot map (founding), or asks an existing member to add it. It then records
// the cluster in its identity file, and starts its replica of the control group, the Raft group
// that stores the slot map.

// enter makes this node a member of a cluster, and persists that first.
func (j *Join) enter(cluster string, founding *slots.Image) error {
	// A request can arrive before the files are open.
	if err := j.startup.AwaitFiles(); err != nil {
		return err
	}
	if founding != nil {
		m, err := founding.Map()
		if err != nil {
			return err
		}
		if m.Nodes[j.n.ID()] == nil {
			return errors.New("the initial slot map does not include this node")
		}
	}
	if cluster == "" {
		return errors.New("the cluster has no ID")
	}
	before := ""
	if err := j.n.UpdateIdentity(func(next *datadir.Identity) bool {
		if before = next.Cluster; before != "" {
			return false
		}
		if founding != nil && founding.Level > next.Version {
			next.Version, next.Needs = founding.Level, founding.Level.Release()
		}
		next.Cluster, next.Founding = cluster, founding
		return true
	}); err != nil {
		return err
	}
	switch before {
	case "":
	case cluster:
		return nil
	default:
		return fmt.Errorf("node %s belongs to another cluster", j.n.ID())
	}
	j.n.SetClusterID(cluster)
	j.n.Log.Info("this node belongs to a cluster", "cluster", cluster, "node", j.n.ID(), "founder", founding != nil)
	err := j.replicas.OpenControl()
	if err != nil && !j.n.Stopping() {
		// The next start tries again.
		j.n.Options.Fatal(fmt.Errorf("start the control group: %w", err))
	}
	return err
}

// joinAs asks a cluster member to add this node with the given description.
func (j *Join) joinAs(ctx context.Context, id, addr string, self slots.Node) (bool, error) {
	var reply joinReply
	if err := j.n.Call(ctx, id, addr, core.SvcJoin, joinRequest{self, j.n.HighestLevel(), nil}, &reply); err != nil {
		return false, fmt.Errorf("join the cluster of %s: %w", addr, err)
	}
	if err := j.enter(reply.Cluster, reply.Founding); err != nil {
		return false, err
	}
	return true, nil
}
