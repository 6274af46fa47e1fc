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
)

// A plain-mode server starts with one shard, and can divide its keys among several by slot (see
// slots/shards.go). Resharding is online and invisible to clients, because package forward routes
// each command to its shard. In cluster mode, clients follow redirects. Operators can also choose
// how leaders are placed (see slots/leaders.go).

// SetShards divides the slots evenly among count shards, and returns the IDs of the resulting
// migrations. rate is as in MoveSlots.
func (s *Slots) SetShards(ctx context.Context, count int, rate int64) (moves []string, err error) {
	if err := s.mayShard(count); err != nil {
		return nil, err
	}
	if count == 1 && !s.n.Clustered() {
		return nil, nil // A standalone node already has one shard.
	}
	if err := s.ensureMap(ctx); err != nil {
		return nil, err
	}
	want := &slots.Shards{Count: count, Rate: rate, Began: time.Now().UnixMilli(), Cluster: s.n.ClusterMode()}
	for range count {
		want.IDs = append(want.IDs, datadir.NewID())
	}
	known := func(m *slots.Map) bool { return m.MoveOf(want.IDs[count-1]) != nil || m.MoveOf(want.IDs[0]) != nil }
	if err := s.n.ProposeUntil(ctx, slots.Change{Shards: want}, known); err != nil {
		return nil, err
	}
	// Wait until the local map lists the migrations. If even the newest map has none, no slots had
	// to move, which is not an error.
	if !known(s.n.Map()) && !s.n.NewestHas(ctx, known) && (ctx.Err() != nil || s.n.Stopping()) {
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

// ensureMap makes a standalone node clustered, which gives it a slot map but does not enable
// cluster mode. It waits until that map can be changed.
func (s *Slots) ensureMap(ctx context.Context) error {
	if err := s.bootstrap.EnsureClustered(); err != nil {
		return err
	}
	if !s.n.AwaitFormed(ctx) {
		return errors.New("TRYAGAIN this server does not know its slot map yet")
	}
	return nil
}

// mayShard returns an error if this server cannot have count shards.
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

// ShardsLevelError returns the error for a feature level that allows only one shard.
func ShardsLevelError(l rules.Level) error {
	return fmt.Errorf("this server has feature level %d, but several shards require %d: the level rises "+
		"when all nodes run release %s or later, unless quorate-feature-level limits it",
		l, rules.Shards, rules.Shards.Release())
}

// PairHasOneShard is the error text for several shards on two nodes.
const PairHasOneShard = "a server with two nodes can have only one shard: additional shards would be unavailable whenever the replica is down"

// CheckShardCount returns an error if a plain-mode server with these nodes cannot have count
// shards. nodes is empty for a standalone node.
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

// mayHaveGroups returns an error if count is out of range for the number of nodes.
func mayHaveGroups(nodes, count int) error {
	if most := shardsPerNode * max(nodes, slots.Replicas) / slots.Replicas; count < 1 || count > most {
		return fmt.Errorf("this server can have 1 to %d shards: each uses memory and threads "+
			"on up to %d nodes, and one shard per processor is enough", most, slots.Replicas)
	}
	return nil
}

// PlaceLeaders sets the leader placement policy. It returns once the policy is committed.
// Leaderships then move one shard at a time.
func (s *Slots) PlaceLeaders(ctx context.Context, p slots.Placement) error {
	if l := s.n.Level(); !l.Has(rules.PlacesLeaders) {
		return fmt.Errorf("this server has feature level %d, but placing primaries requires %d", l, rules.PlacesLeaders)
	}
	if err := s.ensureMap(ctx); err != nil {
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

// shardsPerNode is the maximum number of replicas on a node. An empty shard costs a megabyte, some
// goroutines and a few messages per second.
const shardsPerNode = 64
