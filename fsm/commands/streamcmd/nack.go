package streamcmd

import (
	"math"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

const (
	errNackMode    = "ERR mode must be SILENT, FAIL, or FATAL"
	errNackNumber  = "ERR numids must be a positive integer"
	errNackIDs     = "ERR number of IDs doesn't match numids"
	errNackNoIDs   = "ERR syntax error, expected IDS keyword"
	errNackRetries = "ERR Invalid RETRYCOUNT value, must be >= 0"
)

// nackOptions are the arguments of XNACK after the group.
type nackOptions struct {
	silent  bool  // the last delivery does not count
	retries int64 // the new delivery count; -1: not given
	force   bool
	ids     []keyspace.StreamID
}

// xnack implements XNACK key group <SILENT | FAIL | FATAL> IDS numids id [id ...]
// [RETRYCOUNT count] [FORCE]. Reply: how many entries were released.
//
// In Redis a released entry has no owner. Here it belongs to the consumer with the empty name and
// has the delivery time 0, as after loading an RDB file, so any consumer can claim it at once.
//
// Source: the behaviour of Redis 8.8.0.
func xnack(c *call.WriteCall) {
	cl, ok := claimGroup(c)
	if !ok {
		return
	}
	o, ok := parseNack(c)
	if !ok {
		return
	}
	c.PropagateNothing()
	released := int64(0)
	for _, id := range o.ids {
		if cl.g.Find(id) == nil && (!o.force || !cl.s.Has(id)) {
			continue
		}
		count := int64(0)
		if before := cl.g.Find(id); before != nil {
			count = before.Count
		}
		if o.retries >= 0 {
			count = o.retries
		} else if o.silent {
			count = max(count-1, 0)
		}
		cl.g.CreateConsumer(nil, c.Clock()) // unless it exists
		p := cl.g.Assign(id, cl.g.ModifyConsumer(nil))
		p.Time, p.Count = 0, count
		cl.g.Backdate(p.Time)
		propagateClaim(c, c.Args[1], cl.g, "", id, p)
		released++
	}
	if released > 0 {
		changedQuietly(c, c.Args[1])
	}
	c.Int(released)
}

// parseNack parses the arguments of XNACK, or writes the error.
func parseNack(c *call.WriteCall) (o nackOptions, ok bool) {
	o.retries = -1
	switch mode := c.Args[3]; {
	case call.IsWord(mode, "SILENT"):
		o.silent = true
	case call.IsWord(mode, "FATAL"):
		o.retries = math.MaxInt64
	case !call.IsWord(mode, "FAIL"):
		c.Error(errNackMode)
		return o, false
	}
	for i := 4; i < len(c.Args); i++ {
		switch arg, more := c.Args[i], i+1 < len(c.Args); {
		case call.IsWord(arg, "FORCE"):
			o.force = true
		case call.IsWord(arg, "RETRYCOUNT") && more:
			i++
			if o.retries, ok = c.IntArg(i); !ok {
				return o, false
			}
			if o.retries < 0 {
				c.Error(errNackRetries)
				return o, false
			}
		case call.IsWord(arg, "IDS") && more:
			if o.ids, ok = parseNackIDs(c, i+1); !ok {
				return o, false
			}
			i += 1 + len(o.ids)
		default:
			c.Error(call.ErrFormat("ERR Unrecognized XNACK option '" + call.CString(arg) + "'"))
			return o, false
		}
	}
	if o.ids == nil {
		c.Error(errNackNoIDs)
	}
	return o, o.ids != nil
}

// parseNackIDs parses a count at argument i and that many IDs, or writes the error.
func parseNackIDs(c *call.WriteCall, i int) (ids []keyspace.StreamID, ok bool) {
	n, ok := keyspace.ParseInt(c.Args[i])
	switch {
	case !ok || n < 1:
		c.Error(errNackNumber)
		return nil, false
	case n > int64(len(c.Args)-1-i):
		c.Error(errNackIDs)
		return nil, false
	}
	ids = make([]keyspace.StreamID, n)
	for j := range ids {
		if ids[j], ok = idArg(&c.Request, i+1+j); !ok {
			return nil, false
		}
	}
	return ids, true
}
