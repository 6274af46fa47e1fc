package sketchcmd

import (
	"errors"
	"fmt"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/commands/sketchcmd/sketch"
	"github.com/quorate/quorate/rules"
)

// This file implements the CF.* commands, together with the shared handlers in create.go, insert.go
// and query.go. A cuckoo filter tests membership like a Bloom filter, but can also delete items. It
// grows by adding sub-filters. A compaction removes those whose items fit into older ones, within
// the limit on a command's steps of work (limits.go).

type cuckooInsertion = insertion[sketch.CuckooOptions]

func cuckooDefaults(p *parser) sketch.CuckooOptions {
	return sketch.CuckooOptions{Buckets: 512, BucketSize: 2, Iterations: 20, Expansion: 1, RedisHash: p.redisHash}
}

const errCuckooCapacity = "Capacity must be in the range [2 * BUCKETSIZE, 1073741824]"

func parseCuckooReserve(p *parser) sketch.CuckooOptions {
	o, capacity := cuckooDefaults(p), parseCuckooCapacity(p)
	for p.more() {
		switch {
		case p.word("BUCKETSIZE"):
			p.setOption(&o.BucketSize, p.integer(1, sketch.MaxBucketSize,
				"Couldn't parse BUCKETSIZE", "BUCKETSIZE: value must be in the range [1, 255]"))
		case p.word("MAXITERATIONS"):
			p.setOption(&o.Iterations, p.integer(1, sketch.MaxIterations,
				"Couldn't parse MAXITERATIONS", "MAXITERATIONS: value must be in the range [1, 65535]"))
		case p.word("EXPANSION"):
			p.setOption(&o.Expansion, sketch.PowerOfTwo(p.integer(0, sketch.MaxExpansion,
				"Couldn't parse EXPANSION", "EXPANSION: value must be in the range [0, 32768]")))
		default:
			p.fail(call.ErrSyntax)
		}
	}
	return withCapacity(p, o, capacity)
}

func parseCuckooCapacity(p *parser) int64 {
	return p.integer(1, maxCapacity, "Bad capacity", errCuckooCapacity)
}

func withCapacity(p *parser, o sketch.CuckooOptions, capacity int64) sketch.CuckooOptions {
	p.require(capacity >= 2*o.BucketSize, errCuckooCapacity)
	if !o.RedisHash { // Redis rounds down.
		capacity += o.BucketSize - 1
	}
	o.Buckets = sketch.PowerOfTwo(capacity / o.BucketSize)
	return o
}

func parseCuckooAdd(p *parser) cuckooInsertion {
	return cuckooInsertion{options: cuckooDefaults(p), items: p.rest}
}

func parseCuckooInsert(p *parser) cuckooInsertion {
	o, key := cuckooDefaults(p), optional
	for p.more() && !p.word("ITEMS") {
		switch {
		case p.word("CAPACITY"):
			o = withCapacity(p, o, parseCuckooCapacity(p))
		case p.word("NOCREATE"):
			key = required
		default:
			p.fail("Unknown argument received")
		}
	}
	return cuckooInsertion{o, key, p.rest}
}

func cuckooInserter(
	parse func(*parser) cuckooInsertion, add func(*sketch.Cuckoo, []byte, sketch.Budget) (bool, error),
	reply func(*call.WriteCall, bool, error), spec command.Spec,
) *call.Command {
	r := inserter[sketch.CuckooOptions, *sketch.Cuckoo]{kind: cuckoo, parse: parse, build: sketch.NewCuckoo, add: add, reply: reply}
	return r.entry(spec)
}

func addCopy(f *sketch.Cuckoo, item []byte, b sketch.Budget) (bool, error) {
	err := f.Add(item, b)
	return err == nil, err
}

func addUnique(f *sketch.Cuckoo, item []byte, b sketch.Budget) (bool, error) {
	if f.Contains(item) {
		return false, nil
	}
	return addCopy(f, item, b)
}

func replyCuckooAdd(c *call.WriteCall, added bool, err error) {
	switch {
	case errors.Is(err, sketch.ErrFull):
		c.Error("Filter is full")
	case errors.Is(err, sketch.ErrLayers):
		c.Error("Maximum expansions reached")
	case !failed(c, err):
		c.Truth(added)
	}
}

func replyCuckooInsert(c *call.WriteCall, added bool, err error) {
	if c.Proto >= 3 && (err == nil || isFull(err)) {
		c.Truth(added)
	} else {
		replyCuckooInsertNX(c, added, err)
	}
}

// replyCuckooInsertNX replies with integers even in RESP3, because three results are possible.
func replyCuckooInsertNX(c *call.WriteCall, added bool, err error) {
	if isFull(err) {
		c.Int(-1)
	} else if !failed(c, err) {
		c.Bool(added)
	}
}

func isFull(err error) bool {
	return errors.Is(err, sketch.ErrFull) || errors.Is(err, sketch.ErrLayers)
}

func cuckooDelete(c *call.WriteCall) {
	switch f, ok := modify[*sketch.Cuckoo](c, cuckoo, optional); {
	case f != nil:
		c.AddWork(f.Cost())
		deleted := f.Delete(c.Args[2])
		if deleted {
			c.AddWork(f.CompactIfDue(maxSteps / 10))
			changed(c, "cf.del")
		}
		c.Truth(deleted)
	case ok:
		c.Error("Not found")
	}
}

func cuckooCompact(c *call.WriteCall) {
	if f, ok := modify[*sketch.Cuckoo](c, cuckoo, required); ok && admitCompaction(c, f) {
		if f.Compact() {
			changed(c, "cf.compact")
		}
		c.OK()
	}
}

// admitCompaction charges for a compaction, or writes the error.
func admitCompaction(c *call.WriteCall, f *sketch.Cuckoo) bool {
	if !c.Rules().Has(rules.SketchesAsInRedis) {
		return charge(&c.ReadCall, f.CompactionCost())
	}
	scan, moves := f.MeasureCompaction()
	if c.AddWork(scan); moves > maxSteps {
		c.Error(errorText(errCompaction))
		return false
	}
	return charge(&c.ReadCall, moves)
}

func cuckooCount(c *call.ReadCall) {
	switch f, ok := findFilter[*sketch.Cuckoo](c, cuckoo, optional); {
	case f != nil:
		c.AddWork(f.Cost())
		c.Int(f.Count(c.Args[2]))
	case ok:
		c.Int(0)
	}
}

func cuckooInfo(c *call.ReadCall) {
	if f, ok := find[*sketch.Cuckoo](c, cuckoo, required); ok {
		c.Map(8)
		replyField(c, "Size", f.MemUsage())
		replyField(c, "Number of buckets", f.Buckets)
		replyField(c, "Number of filters", f.Layers())
		replyField(c, "Number of items inserted", f.Items())
		replyField(c, "Number of items deleted", f.Deleted())
		replyField(c, "Bucket size", f.BucketSize)
		replyField(c, "Expansion rate", f.Expansion)
		replyField(c, "Max iterations", f.Iterations)
	}
}

func cuckooDebug(c *call.ReadCall) {
	if f, ok := find[*sketch.Cuckoo](c, cuckoo, required); ok {
		c.BulkString(fmt.Sprintf("bktsize:%d buckets:%d items:%d deletes:%d filters:%d max_iterations:%d expansion:%d",
			f.BucketSize, f.Buckets, f.Items(), f.Deleted(), f.Layers(), f.Iterations, f.Expansion))
	}
}

func cuckooScanDump(c *call.ReadCall) {
	switch f, ok := find[*sketch.Cuckoo](c, cuckoo, required); {
	case !ok:
	case f.Items() == 0: // As in Redis, an empty filter has no chunks.
		c.Array(2)
		c.Int(0)
		c.Null()
	default:
		cuckoo.scanDump(c, f, c.Null)
	}
}
