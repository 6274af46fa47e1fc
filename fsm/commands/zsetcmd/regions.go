package zsetcmd

import (
	"bytes"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/cells"
	"github.com/quorate/quorate/fsm/converge"
	"github.com/quorate/quorate/fsm/keyspace"
)

// This file serves active-active databases, in which several regions write the same sorted set.
// Each write leaves a mutation record that names the members it set or removed (converge.Put), so
// that regions merge each member separately. An increment is recorded as such (converge.Count), so
// that concurrent increments add up.

// zremMutations records the members that ZREM names.
func zremMutations(e call.Effect, args [][]byte) {
	e.Record(args[1], converge.Put(keyspace.KindZSet, args[2:]...))
}

// recordScore records what ZADD has done to a member. If the member existed, before is its old
// score.
func recordScore(c *call.WriteCall, o *zaddOptions, member []byte, before float64, existed bool, outcome zaddOutcome) {
	switch {
	case outcome == zaddRefused, outcome == zaddNaN:
	case o.incr:
		c.Record(c.Args[1], converge.Count(keyspace.KindZSet, member, cells.ScoreText(before), existed))
	default:
		c.Record(c.Args[1], converge.Put(keyspace.KindZSet, member))
	}
}

// recordRemoval records that the members with ranks in [start, end) are about to be removed.
func recordRemoval(c *call.WriteCall, key []byte, z *keyspace.ZSet, start, end int) {
	var members [][]byte
	z.Range(start, end, false, func(member []byte, _ float64) bool {
		members = append(members, bytes.Clone(member))
		return true
	})
	if len(members) > 0 {
		c.Record(key, converge.Put(keyspace.KindZSet, members...))
	}
}
