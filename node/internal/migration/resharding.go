package migration

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// A server in plain mode begins with one group and may have many, between which its keys are divided as in cluster mode (slots/shards.go).
// Clients go on using it meanwhile, and see no difference: package forward sends each command to the group that has its keys. Those of a
// cluster follow the slots. Operators also choose where the groups' leaders are (slots/leaders.go).

// SetShards has this server have so many groups, between which its slots are divided evenly, and returns the IDs of the moves by which
// that happens. rate is as in MoveSlots.
func (s *Slots) SetShards(ctx context.Context, count int, rate int64) (moves []string, err error) {
	if err := s.mayShard(count); err != nil {
		return nil, err
	}
	if count == 1 && !s.n.Clustered() {
		return nil, nil // a node alone has one
	}
	if err := s.bootstrap.EnsureClustered(); err != nil {
		return nil, err
	}
	if !core.Poll(ctx, func() bool { return s.n.Map().Cluster != "" || s.n.Stopping() }) || s.n.Stopping() {
		return nil, errors.New("TRYAGAIN this server does not know its slot map yet")
	}
	want := &slots.Shards{Count: count, Rate: rate, Began: time.Now().UnixMilli(), Cluster: s.n.ClusterMode()}
	for range count {
		want.IDs = append(want.IDs, datadir.NewID())
	}
	known := func(m *slots.Map) bool { return m.MoveOf(want.IDs[count-1]) != nil || m.MoveOf(want.IDs[0]) != nil }
	if err := s.n.ProposeUntil(ctx, slots.Change{Shards: want}, known); err != nil {
		return nil, err
	}
	if !known(s.n.Map()) && !s.n.NewestHas(ctx, known) && (ctx.Err() != nil || s.n.Stopping()) { // else nothing had to move
		return nil, errors.New("TRYAGAIN the server is changing its shards, and this node does not have the new slot map yet")
	}
	m := s.n.Map()
	for _, id := range want.IDs {
		if m.MoveOf(id) != nil {
			moves = append(moves, id)
		}
	}
	return moves, nil
}

// mayShard returns why this server can't have so many groups.
func (s *Slots) mayShard(count int) error {
	m := s.n.Map()
	if l := s.n.Level(); !l.Has(rules.Shards) {
		return ShardsLevelError(l)
	}
	if s.n.ClusterMode() {
		return mayHaveGroups(len(m.Nodes), count)
	}
	if g := s.n.Groups()[core.PlainGroup]; count > 1 && g != nil && g.Startup.Following() != nil {
		return errors.New("a server that replicates another server can have only one shard: run REPLICAOF NO ONE first")
	}
	var nodes []*slots.Node
	for _, node := range m.Nodes {
		if !node.Leaving {
			nodes = append(nodes, node)
		}
	}
	return CheckShardCount(nodes, count)
}

// ShardsLevelError returns why a server has one shard at a level.
func ShardsLevelError(l rules.Level) error {
	return fmt.Errorf("this server has feature level %d, but several shards require %d: the level rises "+
		"when all nodes run release %s or later, unless quorate-feature-level limits it",
		l, rules.Shards, rules.Shards.Release())
}

// PairHasOneShard is why two nodes have one shard.
const PairHasOneShard = "a server with two nodes can have only one shard: additional shards would be unavailable whenever the replica is down"

// CheckShardCount returns why a server of these nodes, none for one that is alone, can't have so many groups. It is a pure function.
func CheckShardCount(nodes []*slots.Node, count int) error {
	if count == 1 {
		return nil
	}
	if slices.ContainsFunc(nodes, func(n *slots.Node) bool { return n.Witness }) {
		return errors.New("a server with a witness can have only one shard, because the witness votes in only one")
	}
	if len(nodes) == 2 {
		return errors.New(PairHasOneShard + ". Add a third node first")
	}
	return mayHaveGroups(len(nodes), count)
}

// mayHaveGroups returns why so many groups are too many for so many nodes.
func mayHaveGroups(nodes, count int) error {
	if most := shardsPerNode * max(nodes, slots.Replicas) / slots.Replicas; count < 1 || count > most {
		return fmt.Errorf("this server can have 1 to %d shards: each uses memory and threads "+
			"on up to %d nodes, and one shard per processor is enough", most, slots.Replicas)
	}
	return nil
}

// PlaceLeaders has the leaders of this server's groups be where an operator wants them. It returns when that is noted: leadership moves then,
// one group after the other.
func (s *Slots) PlaceLeaders(ctx context.Context, p slots.Placement) error {
	if l := s.n.Level(); !l.Has(rules.PlacesLeaders) {
		return fmt.Errorf("this server has feature level %d, but placing primaries requires %d", l, rules.PlacesLeaders)
	}
	if err := s.bootstrap.EnsureClustered(); err != nil {
		return err
	}
	placed := func(m *slots.Map) bool { return m.Placement == p }
	if err := s.n.ProposeUntil(ctx, slots.Change{Placement: p}, placed); err != nil {
		return err
	}
	if !core.Poll(ctx, func() bool { return placed(s.n.Map()) || s.n.Stopping() }) {
		return ctx.Err()
	}
	return nil
}

// shardsPerNode is of how many groups a node may have replicas. A group without keys takes a megabyte and some goroutines, and a few
// messages a second.
const shardsPerNode = 64

// dissolveAfter is how long a group stays without slots: other nodes may hear late that these are elsewhere, and what they send here
// has to be answered with that.
const dissolveAfter = 5 * time.Second

// dissolve ends a group that this node leads and nobody needs any more. It reports whether that is still to come.
func (mvs *Moves) dissolve(ctx context.Context, m *slots.Map, g *store.Group) (later bool) {
	needless := m.Idle
	if mvs.n.ClusterMode() {
		needless = m.Spare
	}
	if idle := needless(g.ID()); mvs.settledGroups.idleFor(g.ID(), idle) < dissolveAfter || !idle {
		return idle
	}
	if len(g.Participant.Debts())+len(g.Participant.Loans()) > 0 { // others would never hear what became of their keys
		return true
	}
	mvs.n.Log.Info("removing a shard that has no slots", "group", g.ID())
	mvs.n.TryPropose(ctx, slots.Change{Dissolve: g.ID()})
	return false
}

// idleFor notes whether a group is idle now, and returns for how long it has been, as far as this node has seen.
func (t *settledGroups) idleFor(group uint32, idle bool) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !idle {
		delete(t.idle, group)
		return 0
	}
	since, known := t.idle[group]
	if !known {
		if t.idle == nil {
			t.idle = map[uint32]time.Time{}
		}
		since = time.Now()
		t.idle[group] = since
	}
	return time.Since(since)
}
