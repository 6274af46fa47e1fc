package sketchcmd

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/commands/sketchcmd/sketch"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/rules"
)

// This file finds the sketch (the probabilistic value) at a key for the BF, CF, CMS, TOPK and
// TDIGEST commands, and checks that it has the right type and is completely loaded.
//
// A lookup that returns false has written the error. For a missing key that is optional, it returns
// a nil sketch and true.

// moduleEvents is the class of the keyspace events that Redis modules raise.
const moduleEvents = 'd'

const errPartial = "ERR the value is only partly loaded; send the remaining chunks with LOADCHUNK, or delete the key"

type presence bool

const required, optional presence = true, false

// find returns the sketch at the command's first key, for reading.
func find[T sketch.Sketch](c *call.ReadCall, k *kind, p presence) (T, bool) {
	return contentOf[T](c, k, c.Find(c.Args[1]), p)
}

// findFilter is find for a lookup of items. As in Redis, an optional key of another type has none.
func findFilter[T sketch.Sketch](c *call.ReadCall, k *kind, p presence) (T, bool) {
	e := c.Find(c.Args[1])
	if p == optional && e != nil && e.ObjectType() != k.typ && c.Level().Has(rules.SketchesAsInRedis) {
		e = nil
	}
	return contentOf[T](c, k, e, p)
}

// modify returns the sketch at the command's first key, for writing.
func modify[T sketch.Sketch](c *call.WriteCall, k *kind, p presence) (s T, ok bool) {
	if !c.Accepts(k.typ, c.Args[1]) {
		return s, false
	}
	return contentOf[T](&c.ReadCall, k, c.Modify(c.Args[1]), p)
}

// findSources returns the sketches that a merge reads.
func findSources[T sketch.Sketch](c *call.WriteCall, k *kind, keys [][]byte) (all []T, ok bool) {
	all = make([]T, len(keys))
	for i, key := range keys {
		if all[i], ok = contentOf[T](&c.ReadCall, k, c.Visit(c.DB, c.SlotOf(key), key), required); !ok {
			return nil, false
		}
	}
	return all, true
}

func contentOf[T sketch.Sketch](c *call.ReadCall, k *kind, e *keyspace.Entry, p presence) (s T, ok bool) {
	switch {
	case e == nil && p == optional:
		return s, true
	case e == nil:
		c.Error(k.errMissing)
	case e.ObjectType() != k.typ:
		c.Error(call.ErrWrongType)
	default:
		if s, ok = e.Object().(*object).content.(T); !ok {
			c.Error(errPartial)
		}
	}
	return s, ok
}

// store sets the command's first key, and keeps its expiry.
func (k *kind) store(c *call.WriteCall, s sketch.Sketch) {
	c.Store(c.DB, c.Args[1], keyspace.NewObjectValue(&object{k.typ, s}), true)
}

func changed(c *call.WriteCall, event string) { c.Changed(moduleEvents, event, c.Args[1]) }
