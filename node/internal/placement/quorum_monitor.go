package placement

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
)

// A Raft group without a majority of its voters serves nothing, and only its operator can help: by starting the nodes that are
// missing, or by giving them up. So the log of each node says once which nodes are missing and what can be done, and clients
// hear which nodes their slot waits for. The control group has most nodes as voters; a data group has three, so that it may
// have lost its majority while the cluster as a whole has not.

// quorumMonitor watches whether groups have a majority, the control group first: without it the slot map is of the past.
type quorumMonitor struct {
	n          *core.Core
	leaders    *core.Leaders
	health     *Health
	askRemoved func() // finds out whether this node was removed

	since    time.Time // since when the control group has had no leader here; zero: it has one
	reported bool
	asked    time.Time // whether this node was removed

	groups groupQuorumLosses
}

// NewQuorumMonitor returns the quorumLoss of a node.
func NewQuorumMonitor(n *core.Core, leaders *core.Leaders, health *Health,
	askRemoved func()) *quorumMonitor {
	return &quorumMonitor{n: n, leaders: leaders, health: health, askRemoved: askRemoved}
}

// LeaderlessSince returns when this node lost contact with the control leader, or the zero time if
// it has contact.
func (o *quorumMonitor) LeaderlessSince() time.Time { return o.since }

func (o *quorumMonitor) Check() {
	n := o.n
	c := n.Control()
	if c == nil {
		return // it belongs to no cluster yet: see become
	}
	if leader, _ := c.Leader(); leader != "" {
		if o.reported {
			n.Log.Info("a majority of the cluster's nodes is reachable", "after", time.Since(o.since).Round(time.Millisecond))
		}
		o.since, o.reported, o.asked = time.Time{}, false, time.Time{}
		o.health.setCutOff(false)
		o.groups.look(n, o.health)
		return
	}
	if o.since.IsZero() {
		o.since = time.Now()
	}
	// Who reaches others that hear the leader isn't on the side of a minority: a link has failed, see leader_hint.go.
	o.leaders.RequestHints(n.Map(), core.ControlGroup, n.Map().NodeIDs())
	if time.Since(o.since) < n.Options.NodeTimeout {
		return
	}
	if time.Since(o.asked) > n.Options.NodeTimeout {
		o.asked = time.Now()
		n.Spawn(o.askRemoved) // ends within joinAgain, and one at a time
	}
	reached := o.leaders.HintedLeader(core.ControlGroup) != ""
	o.health.setCutOff(!reached)
	if o.reported || reached || n.Refusal() != "" {
		return
	}
	var missing []string
	for _, s := range c.Members() {
		if id := string(s.ID); s.Suffrage == raft.Voter && id != n.ID() && !n.Mux.Up(id) {
			missing = append(missing, string(s.Address))
		}
	}
	if len(missing) == 0 && time.Since(o.since) < 2*n.Options.NodeTimeout {
		return // All voters are reachable, so they may be about to report that this node was removed.
	}
	o.reported = true
	n.Log.Warn("waiting for other nodes: the cluster is unavailable without a majority. Start "+
		"the missing nodes; if too many are permanently lost, stop the remaining nodes "+
		`and run "quorate recover" to create a new cluster from their data`, "missing", strings.Join(missing, " "))
}

// groupQuorumLosses are the data groups that have lost their majority.
type groupQuorumLosses map[uint32]groupQuorumLoss

// groupQuorumLoss is what was logged of a group.
type groupQuorumLoss struct {
	term uint64    // of the leader that it had
	back time.Time // when it had one again; zero: it has none
}

// look logs which groups have lost their majority, once, and that they have it again when a leader says so.
func (o *groupQuorumLosses) look(n *core.Core, h *Health) {
	if !n.Sharded() {
		return // in plain mode the voters of the only group are those of the control group
	}
	m := n.Map()
	maps.DeleteFunc(*o, func(id uint32, _ groupQuorumLoss) bool { return m.Groups[id] == nil })
	var lost, back []uint32
	var missing []string
	for _, id := range m.GroupIDs() {
		mg := m.Groups[id]
		outage, known := (*o)[id]
		if known && outage.back.IsZero() {
			if mg.Term > outage.term && mg.Leader != "" {
				back = append(back, id)
				(*o)[id] = groupQuorumLoss{mg.Term, time.Now()}
			}
			continue
		}
		absent := h.absentees(m, mg)
		if known && absent != nil && time.Since(outage.back) < n.Options.NodeTimeout {
			continue // the map doesn't say yet that the nodes are back
		}
		delete(*o, id)
		if absent != nil {
			if *o == nil {
				*o = groupQuorumLosses{}
			}
			(*o)[id] = groupQuorumLoss{term: mg.Term}
			lost, missing = append(lost, id), append(missing, absent...)
		}
	}
	if lost != nil {
		slices.Sort(missing)
		n.Log.Warn("shards have lost their majority, and their slots are unavailable. Start "+
			`the missing nodes; if they are permanently lost, run "quorate cluster `+
			`recover" to recover the shards from the remaining replicas`,
			"groups", lost, "missing", strings.Join(slices.Compact(missing), " "))
	}
	if back != nil {
		n.Log.Info("shards have regained their majority", "groups", back)
	}
}

// absentees returns the addresses of the nodes that keep a group from having a majority, nil if it has one or is about to
// elect a leader. A replica here knows who votes; else the map says who should.
func (h *Health) absentees(m *slots.Map, mg *slots.Group) (absent []string) {
	voters := mg.Servers()
	if g := h.n.Groups()[mg.ID]; g != nil {
		if leader, _ := g.Leader(); leader != "" {
			return nil
		}
		if own := core.VoterIDs(g.Members()); slices.Contains(own, g.Self()) {
			voters = own
		}
	}
	for _, server := range voters {
		id := slots.NodeOf(server)
		switch node := m.Nodes[id]; {
		case id == h.n.ID():
		case node == nil:
			absent = append(absent, "the former node "+id[:min(8, len(id))])
		case h.cutOff.Load() && !h.n.Mux.Up(id), !h.cutOff.Load() && node.Failed: // cut off, the map is of the past
			absent = append(absent, node.Addr())
		}
	}
	if 2*len(absent) < len(voters) {
		return nil
	}
	slices.Sort(absent)
	return absent
}

// GroupDownReply returns the error reply for commands of a group that has no leader, and says which nodes it needs for one.
func (h *Health) GroupDownReply(m *slots.Map, mg *slots.Group, what string) string {
	absent := h.absentees(m, mg)
	switch last := len(absent) - 1; last {
	case -1:
		return core.ErrClusterDown // it elects one
	case 0:
		return core.ErrClusterDown + ": no majority for " + what + " while " + absent[0] + " doesn't answer"
	default:
		return core.ErrClusterDown + ": no majority for " + what + " while " + strings.Join(absent[:last], ", ") + " and " + absent[last] + " don't answer"
	}
}

// DownReply returns the error reply for commands of any slot while some have no majority and the cluster is to serve all or none.
func (h *Health) DownReply() string {
	m := h.n.Map()
	for _, id := range m.GroupIDs() {
		if ranges := m.RangesOf(id); len(ranges) > 0 && h.absentees(m, m.Groups[id]) != nil {
			return h.GroupDownReply(m, m.Groups[id], "slots "+ranges[0].String())
		}
	}
	return core.ErrClusterDown
}

// Lost reports whether another node can't be reached while this one is on the side of a minority. What the map says of it is of
// the past then. Where there is a majority the map itself names the nodes that have failed.
func (h *Health) Lost(id string) bool { return h.cutOff.Load() && id != h.n.ID() && !h.n.Mux.Up(id) }
