package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/transport"
)

// infoReplication shows the role in Redis's terms: a node that serves a group is a master, unless it is a replica in its
// clients' eyes. Whether it has followers that speak Raft is in the section Quorate.
func infoReplication(a *Admin, s *transport.Session, f *fields) {
	id := a.RunID
	offset, replicas, alone := a.Replication().replicas(s.Server())
	if at := a.Replication().following(); at != nil {
		a.Replication().infoFollowing(f, at)
	} else if up, ok := a.Node.Replication.Upstream(); ok {
		at := a.Replication().heard(s.Server(), up)
		id, offset = cmp.Or(at.ID, id), at.On(a.Node.Replication.Applied())
		a.Replication().infoUpstream(f, up, offset)
	} else if up, at, ok := a.Node.PubSub.ShardUpstream(); ok {
		offset = int64(at)
		a.Replication().infoUpstream(f, up, offset)
	} else {
		f.add("role", "master")
		a.Replication().infoLeaders(f)
	}
	connected := len(replicas)
	leads, several := a.Node.Replication.Leads()
	if leads && connected == 0 {
		connected = a.Node.Replication.Connected() // those that say that they are masters, too: see node/internal/membership/replication.go
	}
	f.add("connected_slaves", connected)
	good := -1
	for _, g := range a.Node.Router.Led() {
		if n, wanted := g.GoodReplicas(); wanted && (good < 0 || n < good) {
			good = n
		}
	}
	if good >= 0 { // of the group that has fewest
		f.add("min_slaves_good_slaves", good)
	}
	for i, c := range replicas {
		state := "wait_bgsave"
		if c.Online {
			state = "online"
		}
		f.add(fmt.Sprintf("slave%d", i), fmt.Sprintf("ip=%s,port=%d,state=%s,offset=%d,lag=%d", c.IP, c.Port, state, c.Offset, c.Lag))
	}
	if several {
		f.add("quorate_role", map[bool]string{true: "leader", false: "follower"}[leads]) // in plain mode with several nodes, `leader` (the primary) or `follower`
	}
	if alone {
		f.add("quorate_acknowledges_without_replicas", 1) // 1 if this node acknowledges writes alone, because no replica votes
	}
	failover := "no-failover"
	if a.Node.Leadership.FailingOver() {
		failover = "failover-in-progress"
	}
	f.add("master_failover_state", failover)
	f.add("master_replid", id)
	f.add("master_replid2", strings.Repeat("0", len(id)))
	f.add("master_repl_offset", offset)
	f.add("second_repl_offset", -1)
	f.add("repl_backlog_active", 0)
	f.add("repl_backlog_size", directive(a.Config, "repl-backlog-size"))
	f.add("repl_backlog_first_byte_offset", 0)
	f.add("repl_backlog_histlen", 0)
}

// infoUpstream shows how a replica stands with its primary.
//
// Source: genRedisInfoString of Redis 7.0.15, for a replica.
func (rp *Replication) infoUpstream(f *fields, up node.Upstream, offset int64) {
	host, port := upstreamAddr(up)
	ago := int64(time.Since(cmp.Or(up.Heard, rp.a.Started)) / time.Second)
	f.add("role", "slave")
	f.add("master_host", host)
	f.add("master_port", port)
	f.add("master_link_status", map[bool]string{true: "up", false: "down"}[up.Up])
	if up.Up {
		f.add("master_last_io_seconds_ago", ago)
	} else {
		f.add("master_last_io_seconds_ago", -1)
	}
	f.add("master_sync_in_progress", map[bool]int{true: 1}[up.Syncing])
	f.add("slave_read_repl_offset", offset)
	f.add("slave_repl_offset", offset)
	if !up.Up {
		f.add("master_link_down_since_seconds", ago)
	}
	rp.infoAsReplica(f, rp.a.Config.Current().ReplicaReadOnly && (rp.a.Node.Router.Cluster() || rp.a.Node.Replication.IsReplica()))
}

// infoAsReplica shows what a replica is configured to be.
func (rp *Replication) infoAsReplica(f *fields, readOnly bool) {
	s := rp.a.Config.Current()
	f.add("slave_priority", s.ReplicaPriority)
	f.add("slave_read_only", map[bool]int{true: 1}[readOnly])
	f.add("replica_announced", map[bool]int{true: 1}[s.ReplicaAnnounced])
}

// leaderLink is what a node knows of the leader of a group that it follows.
type leaderLink struct {
	host    string // "" if this node led the group last
	port    int
	up      bool
	heard   time.Time // zero: not yet
	syncing bool      // the group's state is being replaced by a snapshot of the leader
}

// leaderLinks returns those of the groups that this node follows.
func (rp *Replication) leaderLinks() (links []leaderLink) {
	m := rp.a.Node.Map()
	for id, g := range rp.a.Node.Groups() {
		if g.Leading() {
			continue
		}
		leader, _ := g.Leader()
		l := leaderLink{up: leader != "", heard: g.Raft().LastContact, syncing: g.Startup.Absent()}
		if known := m.Groups[id]; leader == "" && known != nil {
			leader = known.Leader // the last one
		}
		if n := m.Nodes[leader]; n != nil && leader != rp.a.Node.ID() {
			l.host, l.port = n.Host, n.Port
		}
		links = append(links, l)
	}
	return links
}

// compareLinks orders links from the worst to the best: those that are down, first those of them
// with a leader that can be named, and what was heard of least recently.
func compareLinks(a, b leaderLink) int {
	rank := func(l leaderLink) int {
		switch {
		case l.up:
			return 2
		case l.host == "":
			return 1
		}
		return 0
	}
	return cmp.Or(rank(a)-rank(b), a.heard.Compare(b.heard))
}

// infoLeaders shows, in Redis's terms for a replica and its master, how the groups that this node
// follows stand with their leaders: the worst of the links.
func (rp *Replication) infoLeaders(f *fields) {
	links := rp.leaderLinks()
	if len(links) == 0 {
		return
	}
	worst := slices.MinFunc(links, compareLinks)
	ago, syncing := int64(-1), 0
	if !worst.heard.IsZero() {
		ago = int64(time.Since(worst.heard) / time.Second)
	}
	if slices.ContainsFunc(links, func(l leaderLink) bool { return l.syncing }) {
		syncing = 1
	}
	f.add("master_host", worst.host)
	f.add("master_port", worst.port)
	if worst.up {
		f.add("master_link_status", "up")
		f.add("master_last_io_seconds_ago", ago)
		f.add("master_sync_in_progress", syncing)
		return
	}
	f.add("master_link_status", "down")
	f.add("master_last_io_seconds_ago", -1)
	f.add("master_sync_in_progress", syncing)
	f.add("master_link_down_since_seconds", ago)
}
