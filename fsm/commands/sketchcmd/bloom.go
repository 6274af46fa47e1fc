package sketchcmd

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/commands/sketchcmd/sketch"
)

// This file has the arguments and replies of the Bloom filter commands (BF.*), which test whether
// an item may have been added. A full filter grows by a sub-filter, or layer, unless its expansion
// is 0. The handlers that create, fill and query a filter are shared with other types (create.go,
// insert.go, query.go). Package sketch has the data structure.

type bloomInsertion = insertion[sketch.BloomOptions]

func bloomDefaults(p *parser) sketch.BloomOptions {
	return sketch.BloomOptions{ErrorRate: 0.01, Capacity: 100, Expansion: 2, RedisHash: p.redisHash}
}

func parseBloomReserve(p *parser) sketch.BloomOptions {
	o, expands, fixed := bloomDefaults(p), false, false
	o.ErrorRate = p.fraction("ERR bad error rate", "ERR error rate must be in the range (0.000000, 1.000000)")
	o.Capacity = p.integer(1, maxCapacity, "ERR bad capacity", "ERR capacity must be in the range [1, 1073741824]")
	for p.more() {
		switch {
		case p.word("EXPANSION"):
			p.require(p.more(), "ERR no expansion")
			o.Expansion = p.integer(0, sketch.MaxExpansion, "ERR bad expansion", "ERR expansion must be in the range [0, 32768]")
			expands = o.Expansion > 0
		case p.word("NONSCALING"):
			fixed = true
		default:
			p.fail(call.ErrSyntax)
		}
	}
	if fixed {
		p.require(!expands, "Nonscaling filters cannot expand")
		o.Expansion = 0
	}
	return o
}

func parseBloomAdd(p *parser) bloomInsertion {
	return bloomInsertion{options: bloomDefaults(p), items: p.rest}
}

func parseBloomInsert(p *parser) bloomInsertion {
	o, key, fixed := bloomDefaults(p), optional, false
	for p.more() && !p.word("ITEMS") {
		switch {
		case p.word("CAPACITY"):
			o.Capacity = p.integer(1, maxCapacity, "Bad capacity", "")
		case p.word("ERROR"):
			o.ErrorRate = p.fraction("Bad error rate", "")
		case p.word("EXPANSION"):
			o.Expansion = p.integer(0, sketch.MaxExpansion, "Bad expansion", "")
		case p.word("NOCREATE"):
			key = required
		case p.word("NONSCALING"):
			fixed = true
		default:
			p.fail("Unknown argument received")
		}
	}
	if fixed {
		o.Expansion = 0
	}
	return bloomInsertion{o, key, p.rest}
}

func bloomInserter(parse func(*parser) bloomInsertion, spec command.Spec) *call.Command {
	r := inserter[sketch.BloomOptions, *sketch.Bloom]{
		kind: bloom, parse: parse, build: sketch.NewBloom, add: (*sketch.Bloom).Add, reply: replyBloomAdd,
	}
	return r.entry(spec)
}

func replyBloomAdd(c *call.WriteCall, added bool, err error) {
	if errors.Is(err, sketch.ErrFull) {
		c.Error("ERR non scaling filter is full")
	} else if !failed(c, err) {
		c.Truth(added)
	}
}

func bloomCard(c *call.ReadCall) {
	switch b, ok := find[*sketch.Bloom](c, bloom, optional); {
	case b != nil:
		_, items, _ := b.Totals()
		c.Int(items)
	case ok:
		c.Int(0)
	}
}

type bloomField struct {
	word, name string
	value      int64 // -1 for null.
}

func bloomFields(b *sketch.Bloom) []bloomField {
	// Clients expect the size to include Redis's overhead. MEMORY USAGE reports ours.
	const overhead = 96
	capacity, items, bytes := b.Totals()
	return []bloomField{
		{"CAPACITY", "Capacity", capacity},
		{"SIZE", "Size", bytes + overhead*int64(len(b.Layers()))},
		{"FILTERS", "Number of filters", int64(len(b.Layers()))},
		{"ITEMS", "Number of items inserted", items},
		{"EXPANSION", "Expansion rate", cmp.Or(b.Expansion, -1)},
	}
}

func (f bloomField) reply(c *call.ReadCall) {
	if f.value < 0 {
		c.Null()
	} else {
		c.Int(f.value)
	}
}

func bloomInfo(c *call.ReadCall) {
	if len(c.Args) > 3 {
		c.Error(call.ErrArity("bf.info"))
		return
	}
	b, ok := find[*sketch.Bloom](c, bloom, required)
	if !ok {
		return
	}
	fields := slices.DeleteFunc(bloomFields(b), func(f bloomField) bool {
		return len(c.Args) == 3 && !call.IsWord(c.Args[2], f.word)
	})
	switch {
	case len(fields) == 0:
		c.Error("Invalid information value")
	case len(fields) == 1 && c.Proto < 3:
		c.Array(1)
		fields[0].reply(c)
	default:
		c.Map(len(fields))
		for _, f := range fields {
			c.Simple(f.name)
			f.reply(c)
		}
	}
}

func bloomDebug(c *call.ReadCall) {
	b, ok := find[*sketch.Bloom](c, bloom, required)
	if !ok {
		return
	}
	_, items, _ := b.Totals()
	width := 128
	if b.RedisHash {
		width = 64
	}
	c.Array(1 + len(b.Layers()))
	c.BulkString(fmt.Sprintf("size:%d", items))
	for i, l := range b.Layers() {
		c.BulkString(fmt.Sprintf("bytes:%d bits:%d hashes:%d hashwidth:%d capacity:%d size:%d ratio:%.6g",
			l.Bits.Len(), 8*l.Bits.Len(), l.Hashes, width, l.Capacity, l.Items, b.LayerRate(i)))
	}
}

func bloomScanDump(c *call.ReadCall) {
	if b, ok := find[*sketch.Bloom](c, bloom, required); ok {
		bloom.scanDump(c, b, func() { c.BulkString("") })
	}
}
