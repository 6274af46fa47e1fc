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

// A Raft group without a majority is unavailable until an operator starts the missing nodes or
// recovers without them. Each node therefore logs once which nodes are missing and what to do, and
// error replies name the nodes that a slot needs. A shard has three voters, and the control group
// may have more, so a shard can lose its majority while the cluster keeps its own.

// QuorumMonitor detects and logs the loss of majorities. It checks the control group first, because
// the slot map is stale without it.
type QuorumMonitor struct {
	n          *core.Core
	leaders    *core.Leaders
	health     *Health
	askRemoved func() // Checks whether this node was removed.

	since    time.Time // See LeaderlessSince.
	reported bool
	asked    time.Time // The last call of askRemoved.

	groups groupQuorumLosses
}

// NewQuorumMonitor returns the QuorumMonitor of a node.
func NewQuorumMonitor(n *core.Core, leaders *core.Leaders, health *Health,
	askRemoved func()) *QuorumMonitor {
	return &QuorumMonitor{n: n, leaders: leaders, health: health, askRemoved: askRemoved}
}

// LeaderlessSince returns when this node lost contact with the control leader, or the zero time if
// it has contact.
func (o *QuorumMonitor) LeaderlessSince() time.Time { return o.since }

// Check updates and logs the state of the majorities. Only the reconcile loop calls it.
func (o *QuorumMonitor) Check() {
	n := o.n
	c := n.Control()
	if c == nil {
		return // This node belongs to no cluster yet.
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
	// If reachable peers hear the leader, only a link has failed and this node is not in a
	// minority.
	o.leaders.RequestHints(n.Map(), core.ControlGroup, n.Map().NodeIDs())
	if time.Since(o.since) < n.Options.NodeTimeout {
		return
	}
	if time.Since(o.asked) > n.Options.NodeTimeout {
		o.asked = time.Now()
		n.Spawn(o.askRemoved) // It has a timeout, and only one runs at a time.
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
		// All voters are reachable, so they may be about to report that this node was removed.
		return
	}
	o.reported = true
	n.Log.Warn("waiting for other nodes: the cluster is unavailable without a majority. Start "+
		"the missing nodes; if too many are permanently lost, stop the remaining nodes "+
		`and run "quorate recover" to create a new cluster from their data`, "missing", strings.Join(missing, " "))
}

// groupQuorumLosses holds the shards that have lost their majority.
type groupQuorumLosses map[uint32]groupQuorumLoss

// groupQuorumLoss is the logged state of one shard.
type groupQuorumLoss struct {
	term uint64    // The term of its last leader.
	back time.Time // When it regained a leader, or zero.
}

// look logs once when a shard loses its majority, and again when a new leader reports in.
func (o *groupQuorumLosses) look(n *core.Core, h *Health) {
	if !n.Sharded() {
		return // A single shard has the same voters as the control group.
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
			continue // The map does not show yet that the nodes are back.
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

// absentees returns the addresses of the nodes whose absence costs a shard its majority, or nil if
// it has a leader or can elect one. It takes the voters from the local replica if possible, and
// from the map otherwise.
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
		case h.cutOff.Load() && !h.n.Mux.Up(id), !h.cutOff.Load() && node.Failed:
			// The map is stale while this node is cut off.
			absent = append(absent, node.Addr())
		}
	}
	if 2*len(absent) < len(voters) {
		return nil
	}
	slices.Sort(absent)
	return absent
}

// GroupDownReply returns the error reply for a shard without a leader, naming the nodes that it
// needs.
func (h *Health) GroupDownReply(m *slots.Map, mg *slots.Group, what string) string {
	absent := h.absentees(m, mg)
	switch last := len(absent) - 1; last {
	case -1:
		return core.ErrClusterDown // An election is in progress.
	case 0:
		return core.ErrClusterDown + ": no majority for " + what + " while " + absent[0] + " doesn't answer"
	default:
		return core.ErrClusterDown + ": no majority for " + what + " while " + strings.Join(absent[:last], ", ") + " and " + absent[last] + " don't answer"
	}
}

// DownReply returns the error reply for any slot when full coverage is required and some shard has
// no majority.
func (h *Health) DownReply() string {
	m := h.n.Map()
	for _, id := range m.GroupIDs() {
		if ranges := m.RangesOf(id); len(ranges) > 0 && h.absentees(m, m.Groups[id]) != nil {
			return h.GroupDownReply(m, m.Groups[id], "slots "+ranges[0].String())
		}
	}
	return core.ErrClusterDown
}

// Lost reports whether a node is unreachable while this node is in a minority, where the slot map
// is stale. With a majority, the map itself marks failed nodes.
func (h *Health) Lost(id string) bool {
	return h.cutOff.Load() && id != h.n.ID() && !h.n.Mux.Up(id) &&
		(!h.n.ClusterMode() || !h.leaders.ExitTime(id).IsZero() || time.Since(h.n.Mux.Heard(id)) >= h.n.SilenceTimeout())
}
