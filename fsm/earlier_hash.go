package fsm

import (
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/rules"
)

// Probabilistic values ("sketches"), such as Bloom filters, hash their items as Redis does, except
// at the feature level of release 0.7.0. This file selects that earlier hash for commands that come
// from such a server, through its append-only files or its replication stream (the "feed").
//
// A server does not propagate an item that its filter already seems to have. Whoever repeats its commands
// must therefore create filters with the same hash, or would miss such items. Append-only files reveal the
// hash in their base, and a followed server is asked for its level. The feed restarts if the hash changes.

// HasEarlierHash reports whether a server at this level creates sketches with another hash than Redis's.
func HasEarlierHash(level rules.Level) bool { return level == rules.RedisModules-1 }

// auxRedisHash is in the base of append-only files, unless their writer has the earlier hash.
const auxRedisHash = "quorate-redis-hash"

// noteHash sets EarlierHash from an auxiliary field. Release 0.7.0 writes the redis-ver 7.0.15, and
// in later releases, auxRedisHash follows and overrides that. A real Redis 7.0.15 is thus taken for
// release 0.7.0. That is harmless: Redis propagates all items, so either hash works.
func (n *Loaded) noteHash(rec *rdb.Record) {
	if name := string(rec.Name); name == "redis-ver" || name == auxRedisHash {
		n.EarlierHash = string(rec.Text) == "7.0.15"
	}
}

var earlierHashCommand = &Command{
	Write: onWrite(func(c *frame) { c.m.earlierHash = true; c.OK() }), Level: rules.RedisModules,
	Spec: command.Spec{Name: "#EARLIERHASH", Arity: 1},
}

// EarlierHash returns the operation that makes the rest of its entry create sketches with the earlier hash.
func EarlierHash() Op { return lendingOp(earlierHashCommand) }
