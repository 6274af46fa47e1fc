package sketchcmd

import (
	"strconv"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/commands/sketchcmd/paged"
	"github.com/quorate/quorate/fsm/commands/sketchcmd/sketch"
	"github.com/quorate/quorate/rules"
)

// This file chooses the hash function of a new sketch, such as a Bloom filter. There are two:
// Quorate's earlier one, and that of Redis, which lets the value move to a Redis server. The choice
// depends on the feature level, the version of behavior that all nodes support.
//
// New values use Redis's hash from rules.RedisModules on. Regions may be at different levels, but
// must agree on the hash: an item that is a false positive has no effect, so a filter with another
// hash would miss it. Between regions, a command such as BF.ADD therefore always creates a value
// with the earlier hash. A value with Redis's hash is created by LOADCHUNK with emptyIterator,
// which a region at a lower level refuses.

// emptyIterator marks a header whose body consists of zeros, and is not sent.
const emptyIterator = 0

// newCreationParser returns the parser for a command that may create a value.
func newCreationParser(c *call.WriteCall) *parser {
	p := newParser(c.Args)
	p.redisHash = c.Rules().Has(rules.RedisModules) && !c.Shard().EarlierHash
	return p
}

// create stores an empty value. It reports whether it has replaced the command's effect.
func (k *kind) create(c *call.WriteCall, s sketch.Sketch) (propagated bool) {
	earlier := !sketch.Portable(s) && c.Rules().Has(rules.RedisModules) // Readers of the feed expect Redis's hash.
	if k.store(c, s); !earlier && (!sketch.HasRedisHash(s) || !c.Regions().Configured()) {
		return false
	}
	c.Propagate(k.loadCommand(c.Args[1], emptyIterator, k.seal(emptyIterator, streamOf(s).header))...)
	return true
}

func (k *kind) loadCommand(key []byte, iterator int64, chunk []byte) [][]byte {
	return [][]byte{[]byte(k.prefix + "LOADCHUNK"), key, strconv.AppendInt(nil, iterator, 10), chunk}
}

// empty returns the sketch whose body consists of zeros.
func (p *partial) empty(k *kind) (sketch.Sketch, error) {
	var sections []*paged.Array
	for _, size := range p.sizes {
		sections = append(sections, paged.New(int64(size)))
	}
	return k.open(p.fields, sections)
}

// Level implements keyspace.Leveled.
func (o *object) Level() int {
	if sketch.HasRedisHash(o.content) {
		return int(rules.RedisModules)
	}
	return o.typ.Level
}
