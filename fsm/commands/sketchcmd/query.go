package sketchcmd

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/commands/sketchcmd/sketch"
	"github.com/quorate/quorate/resp"
)

// This file has the shared handlers that look up items in a probabilistic structure, or sketch:
// membership for BF.EXISTS, CF.EXISTS, TOPK.QUERY and their variants, and estimated counts. Cost is
// the number of steps for one lookup. A command whose items exceed the limit on steps fails before
// it looks up any of them (limits.go).

// filter is a sketch that answers whether it has an item.
type filter interface {
	sketch.Sketch
	Cost() int64
	Contains(item []byte) bool
}

// counter is a sketch that answers how often it has an item.
type counter interface {
	sketch.Sketch
	Cost() int64
	Count(item []byte) int64
}

// shape selects whether a command replies with one result, or with an array of one result for each
// item.
type shape bool

const single, multiple shape = false, true

func (s shape) begin(c *call.Request, items int) {
	if s == multiple {
		c.Array(items)
	}
}

// contains returns the handler of a command such as BF.EXISTS.
func (k *kind) contains(p presence, s shape) func(*call.ReadCall) {
	return func(c *call.ReadCall) {
		items := c.Args[2:]
		if f, ok := findFilter[filter](c, k, p); ok && (f == nil || charge(c, int64(len(items))*f.Cost())) {
			s.begin(&c.Request, len(items))
			for _, item := range items {
				c.Truth(f != nil && f.Contains(item))
			}
		}
	}
}

// counts implements CMS.QUERY and TOPK.COUNT.
func (k *kind) counts(c *call.ReadCall) {
	items := c.Args[2:]
	s, ok := find[counter](c, k, required)
	if !ok {
		return
	}
	var steps int64
	for _, item := range items {
		steps += s.Cost() + sketch.HashCost(s, item)
	}
	if charge(c, steps) {
		c.Array(len(items))
		for _, item := range items {
			c.Int(s.Count(item))
		}
	}
}

func replyField(c *call.ReadCall, name string, n int64) {
	c.Simple(name)
	c.Int(n)
}

func replyFloat(c *call.ReadCall, f float64) {
	var buf [32]byte
	c.Double(resp.AppendDouble(buf[:0], f))
}
