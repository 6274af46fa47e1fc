package sentinelapi

import (
	"context"
	"time"
)

// After a failover Sentinels of Redis make the former master a replica of the new one when it comes back. Here it follows the
// new leader anyway, and what is left to change is what it is to its clients: a replica refuses writes, and libraries look for
// one by its role. The Sentinel that publishes the steps of failovers sees to it, once a node leads that came as a replica. Nodes
// that were started as one server have no replicas, and stay as they are.

const (
	roleMaster  = "master"
	roleReplica = "slave"
)

// keepRoles has nodes take the role that they have in the elections, until ctx ends.
func (s *service) keepRoles(ctx context.Context) {
	tick := time.NewTicker(sentinelAsk)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if id, role := s.wrongRole(); id != "" {
			limited, cancel := context.WithTimeout(ctx, sentinelAsk)
			_, _ = s.put(limited, id, sentinelQuestion{Role: role}) // the next round looks again
			cancel()
		}
	}
}

// wrongRole returns a node that should have another role, "" if there is none. The leader comes last: as long as it counts as
// a replica it is known that there are roles.
func (s *service) wrongRole() (id, role string) {
	v, known := s.view()
	n := s.node()
	if !known || n == nil || v.alone || !v.master.node.Replica || !v.master.Leads || !v.master.down.IsZero() {
		return "", ""
	}
	s.mu.Lock()
	own, _ := s.reporter(n)
	s.mu.Unlock()
	if !own {
		return "", ""
	}
	for _, p := range v.replicas() {
		if !p.node.Replica {
			if !p.down.IsZero() {
				return "", "" // until it is back
			}
			return p.node.ID, roleReplica
		}
	}
	return v.master.node.ID, roleMaster
}

// takeRole has this node be a master or a replica to its clients, if it is one.
func (s *service) takeRole(ctx context.Context, role string) {
	n, g := s.node(), s.group()
	if n == nil || g == nil || g.Leading() != (role == roleMaster) {
		return // that has changed meanwhile
	}
	var err error
	if leader, _ := g.Leader(); role == roleMaster {
		err = n.Replication.Lead(ctx)
	} else if leader != "" {
		if s.retire != nil && !n.Replication.IsReplica() {
			s.retire() // the new master is known already: nobody needs to hear READONLY first
		}
		err = n.Replication.FollowMember(ctx, leader)
	}
	if err != nil {
		n.Log().Debug("cannot change the role", "role", role, "reason", err)
	}
}
