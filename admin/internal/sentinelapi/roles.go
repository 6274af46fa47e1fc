package sentinelapi

import (
	"context"
	"time"
)

// After a failover, Redis Sentinel turns the returning primary into a replica. Here that node
// follows the new leader anyway, and only the role that clients see must change: a replica refuses
// writes, and libraries find replicas by their role. The Sentinel that publishes the failover steps
// changes the roles once a node leads that joined as a replica. Nodes that were started together as
// one server have no such roles and are left alone.

const (
	roleMaster  = "master"
	roleReplica = "slave"
)

// keepRoles keeps the roles that clients see in line with Raft's leadership until ctx is done.
func (s *service) keepRoles(ctx context.Context) {
	tick := time.NewTicker(pingInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if id, role := s.wrongRole(); id != "" {
			limited, cancel := context.WithTimeout(ctx, pingInterval)
			_, _ = s.send(limited, id, peerRequest{Role: role}) // The next round retries.
			cancel()
		}
	}
}

// wrongRole returns a node that needs another role, or "". The leader comes last, because its
// replica role is what shows that this server uses roles.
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
				return "", "" // Wait until it returns.
			}
			return p.node.ID, roleReplica
		}
	}
	return v.master.node.ID, roleMaster
}

// takeRole sets the role that this node shows to clients, if it matches the node's Raft role.
func (s *service) takeRole(ctx context.Context, role string) {
	n, g := s.node(), s.group()
	if n == nil || g == nil || g.Leading() != (role == roleMaster) {
		return // The leadership has changed in the meantime.
	}
	var err error
	if leader, _ := g.Leader(); role == roleMaster {
		err = n.Replication.Lead(ctx)
	} else if leader != "" {
		if s.retire != nil && !n.Replication.IsReplica() {
			s.retire() // The new primary is known, so clients need not see READONLY first.
		}
		err = n.Replication.FollowMember(ctx, leader)
	}
	if err != nil {
		n.Log().Debug("cannot change the role", "role", role, "reason", err)
	}
}
