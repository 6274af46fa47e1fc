package routing

import (
	"context"
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/forward"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
)

// Router finds the shard that serves a key, and that shard's leader.
type Router struct {
	n         *core.Core
	leaders   *core.Leaders
	steps     routerSteps
	forwarder *forward.Forwarder
	loading   routerLoading
	health    routerHealth
	events    routerEvents
}

// The methods of other parts that Router calls.
type (
	routerSteps interface {
		AwaitHandOver(slot int, stop <-chan struct{})
	}
	routerLoading interface {
		Loading() bool
		LoadingSlot(slot int) bool
	}
	routerHealth interface {
		IsCutOff() bool
		GroupDownReply(m *slots.Map, mg *slots.Group, what string) string
	}
	routerEvents interface { // Sends keyspace events to nodes without a replica.
		spreadEvent(group uint32, channel, payload []byte)
	}
)

// NewRouter returns the Router of a node.
func NewRouter(n *core.Core, leaders *core.Leaders, steps routerSteps,
	forwarder *forward.Forwarder, loading routerLoading, health routerHealth,
	events routerEvents) Router {
	return Router{n: n, leaders: leaders, steps: steps, forwarder: forwarder,
		loading: loading, health: health, events: events}
}

// Cluster reports whether hash slots are visible to clients.
func (rt *Router) Cluster() bool { return rt.n.ClusterMode() }

// Clustered reports whether this node belongs to a cluster or is configured to. A standalone node
// can become clustered while it runs.
func (rt *Router) Clustered() bool { return rt.n.Clustered() }

// Route returns the local shard that serves a slot, or an error reply such as a redirect. It waits
// briefly if the shard has no serving leader.
func (rt *Router) Route(slot int) (*store.Group, string) {
	return rt.route(slot, false, core.RedirectWait)
}

// RouteTLS is Route for a client with TLS.
func (rt *Router) RouteTLS(slot int) (*store.Group, string) {
	return rt.route(slot, true, core.RedirectWait)
}

// Together reports whether one group serves all these slots.
func (rt *Router) Together(slots []uint16) bool {
	m := rt.n.Map()
	group := m.Serving(int(slots[0]))
	return group != nil && !slices.ContainsFunc(slots, func(s uint16) bool { return m.Serving(int(s)) != group })
}

func (rt *Router) route(slot int, tls bool, wait time.Duration) (*store.Group, string) {
	groups := rt.n.Groups()
	if !rt.n.ClusterMode() {
		g := groups[core.PlainGroup]
		if why := rt.n.Refusal(); why != "" {
			return nil, why
		}
		if g == nil || rt.loading.Loading() {
			return nil, core.ErrLoading
		}
		rt.awaitServing(g)
		return g, ""
	}
	if g := rt.n.GroupOfSlot(slot); g != nil && g.Serving() != 0 {
		return g, "" // The fast path.
	}
	if why := rt.n.Refusal(); why != "" {
		return nil, why
	}
	m := rt.n.Map()
	mg := m.Serving(slot)
	if mg == nil {
		if rt.loading.LoadingSlot(slot) {
			return nil, core.ErrLoading
		}
		return nil, "CLUSTERDOWN Hash slot not served"
	}
	g := groups[mg.ID]
	for arrived := time.Now(); ; {
		if leader := rt.leaderElsewhere(slot); leader != nil {
			rt.leaders.MarkFound(mg.ID)
			rt.steps.AwaitHandOver(slot, rt.n.Stop)
			return nil, rt.MovedTo(slot, leader, tls)
		}
		if g != nil && g.Serving() != 0 {
			rt.leaders.MarkFound(mg.ID)
			return g, ""
		}
		rt.leaders.RequestHints(m, mg.ID, mg.Members)
		// An open replica is only waiting for an election or replaying its log.
		if late := time.Since(arrived) > wait || rt.leaders.MarkMissing(mg.ID) > core.RedirectWait; (late || g == nil) && rt.loading.LoadingSlot(slot) {
			return nil, core.ErrLoading
		} else if late {
			return nil, rt.health.GroupDownReply(m, mg, "this slot")
		}
		if !rt.n.Sleep(context.Background(), core.LeaderPoll) {
			return nil, core.ErrClusterDown
		}
	}
}

// Leaderless returns a shard that has slots but no known leader, or 0. It is for plain mode with
// several shards.
func (rt *Router) Leaderless() uint32 {
	m := rt.n.Map()
	for _, id := range m.GroupIDs() {
		if f := rt.forwarder.Of(id); len(m.RangesOf(id)) > 0 && f.Here() == nil && f.Leader() == nil {
			return id
		}
	}
	return 0
}

// awaitServing waits briefly until a plain-mode shard has elected itself after startup. No other
// node could serve it.
func (rt *Router) awaitServing(g *store.Group) {
	if g.Serving() != 0 {
		return // The fast path avoids reading the clock.
	}
	for deadline := time.Now().Add(core.RedirectWait); g.Serving() == 0 && time.Now().Before(deadline); {
		if !rt.n.Sleep(context.Background(), core.LeaderPoll) {
			return
		}
	}
}

// leaderElsewhere returns the other node that leads a slot's shard, or nil if it is unknown or
// down. It asks the local replica if there is one, and otherwise uses the slot map and
// announcements. If this node is cut off from the leader, it uses hints from peers.
func (rt *Router) leaderElsewhere(slot int) *slots.Node {
	m := rt.n.Map()
	mg := m.Serving(slot)
	if mg == nil {
		return nil
	}
	id, unheard := rt.leaders.Primary(m, mg.ID)
	// A removed replica hears from no leader. The map of a node that is cut off is stale.
	if unheard && slices.Contains(mg.Members, rt.n.ID()) || rt.n.Groups()[mg.ID] == nil && rt.health.IsCutOff() {
		id = ""
	}
	if id == "" {
		id = rt.leaders.HintedLeader(mg.ID)
	}
	node := m.Nodes[id]
	if id == rt.n.ID() || node == nil || node.Failed || rt.leaders.RecentlyExited(id) {
		return nil
	}
	return node
}

// MovedTo returns the MOVED reply for a node. As in Redis, an IPv6 address has no brackets.
func (rt *Router) MovedTo(slot int, to *slots.Node, tls bool) string {
	preferred := ""
	if rt.n.Options.Endpoint != nil {
		preferred = rt.n.Options.Endpoint()
	}
	return fmt.Sprintf("MOVED %d %s:%d", slot, to.Endpoint(preferred), to.ClientPort(tls))
}

// Redirect returns the error reply for a command that failed because this node does not lead the
// slot's shard.
func (rt *Router) Redirect(slot int) string { return rt.redirect(slot, false) }

// RedirectTLS is Redirect for a client with TLS.
func (rt *Router) RedirectTLS(slot int) string { return rt.redirect(slot, true) }

func (rt *Router) redirect(slot int, tls bool) string {
	if !rt.n.ClusterMode() {
		return "TRYAGAIN The server has no leader at the moment"
	}
	if slot < 0 {
		return "TRYAGAIN The group has no leader at the moment"
	}
	rt.awaitStepDown(slot)
	g, redirect := rt.route(slot, tls, core.RedirectWait-core.GroupWait)
	if g != nil {
		return "TRYAGAIN The group has a new leader"
	}
	return redirect
}

// awaitStepDown waits until the local replica stops serving a slot. The shard can learn of a newer
// term from its peers, and reject a command, before the old leader has stepped down.
func (rt *Router) awaitStepDown(slot int) {
	g := rt.n.GroupOfSlot(slot)
	if g == nil {
		return
	}
	term := g.Serving()
	for deadline := time.Now().Add(core.RedirectWait); term != 0 && g.Serving() == term && time.Now().Before(deadline); {
		if !rt.n.Sleep(context.Background(), core.LeaderPoll) {
			return
		}
	}
}

// Local returns this node's replica of the slot's group, or nil.
func (rt *Router) Local(slot int) *store.Group { return rt.n.GroupOfSlot(slot) }

// GroupOf returns this node's replica of the key's group, or nil.
func (rt *Router) GroupOf(key []byte) *store.Group { return rt.n.GroupOfSlot(int(hashslot.Of(key))) }

// shards returns this node's replicas of the groups of a server in plain mode, in the order of
// their first slot.
func (rt *Router) shards(groups map[uint32]*store.Group) (all []*store.Group) {
	m := rt.n.Map()
	if !m.Sharded() {
		return []*store.Group{groups[core.PlainGroup]}
	}
	first := map[uint32]int{}
	for slot, id := range slices.Backward(m.Slots[:]) {
		first[id] = slot
	}
	for id := range first {
		if g := groups[id]; g != nil {
			all = append(all, g)
		}
	}
	slices.SortFunc(all, func(a, b *store.Group) int { return first[a.ID()] - first[b.ID()] })
	return all
}

// Led returns the groups that this node leads, in the order of their first slot. In plain mode,
// where several nodes look like one server, these are its replicas of all groups.
func (rt *Router) Led() []*store.Group {
	groups := rt.n.Groups()
	if !rt.n.ClusterMode() {
		if groups[core.PlainGroup] == nil || rt.loading.Loading() {
			return nil
		}
		return rt.shards(groups)
	}
	m := rt.n.Map()
	type led struct {
		first int
		g     *store.Group
	}
	var found []led
	for id, g := range groups {
		if g.Serving() == 0 {
			continue
		}
		if r := m.RangesOf(id); len(r) > 0 {
			found = append(found, led{r[0].First, g})
		} else if mg := m.Groups[id]; mg != nil && mg.Preferred == rt.n.ID() {
			// A primary without slots still has functions and runs keyless scripts.
			found = append(found, led{len(m.Slots), g})
		}
	}
	sort.Slice(found, func(i, j int) bool { return found[i].first < found[j].first })
	out := make([]*store.Group, len(found))
	for i, f := range found {
		out[i] = f.g
	}
	return out
}

// AppendRedirect writes the state machine's reply for a slot that its shard does not own. It runs
// while an entry is applied, so it must not block.
func (rt *Router) AppendRedirect(reply *resp.Writer, slot uint16) {
	if !rt.n.ClusterMode() {
		reply.Error(fsm.Strayed)
		return
	}
	if leader := rt.leaderElsewhere(int(slot)); leader != nil {
		reply.Error(rt.MovedTo(int(slot), leader, reply.TLS))
		return
	}
	reply.Error(fsm.Strayed)
}
