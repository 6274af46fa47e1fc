package fsm

import (
	"strconv"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/listpack"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
)

// A process that has no memory left refuses what may need some, by the flag of the command (DenyMemory). Most of it only replaces what is
// there: the state of a device that reports each second, a counter. So a command can say by Command.InPlace that it surely leaves no more
// behind than it found, and runs. What is gone for a moment, as the old value beside the new one, has room in the reserve: see package headroom.
//
// maxmemory goes by the flag alone, as in Redis.

// noMemory is the limit that DenyMemory names: more than that is always used.
const noMemory = 1

// inPlace reports whether a step may run although the process has no memory left.
func (m *Machine) inPlace(op *Op) bool {
	if m.deny != noMemory || op.Cmd.InPlace == nil || !m.runs.Has(rules.ReplacesWhenFull) || !op.Cmd.ArityOK(len(op.Args)) {
		return false
	}
	return op.Cmd.InPlace(&ReadCall{Request: Request{&resp.Writer{Discard: true}, op.Args}, DB: op.DB, now: m.now, m: m})
}

// had returns how many bytes a key's value has, -1 if there is none.
func had(c *ReadCall, key []byte) int {
	e := c.peek(key)
	switch {
	case e == nil:
		return -1
	case e.Kind() != keyspace.KindString:
		return e.MemUsage()
	case c.m.KeyLoans.step.has(c.DB, key): // it may be a standIn
		if n, err := strconv.Atoi(string(e.Str(nil))); err == nil {
			return n
		}
	}
	return e.StrLen()
}

// replaces returns the InPlace of a command that gives keys a string: pairs of both begin at the argument first, and the value is so far
// behind its key.
func replaces(first, apart int) func(*ReadCall) bool {
	return func(c *ReadCall) bool {
		for i := first; i+apart < len(c.Args); i += apart + 1 {
			if had(c, c.Args[i]) < len(c.Args[i+apart]) {
				return false
			}
		}
		return true
	}
}

// setInPlace is for SET, behind whose value are options.
func setInPlace(c *ReadCall) bool { return had(c, c.Args[1]) >= len(c.Args[2]) }

// countsInPlace is for commands that change the number in a string.
func countsInPlace(c *ReadCall) bool { return had(c, c.Args[1]) >= 0 }

// writesWithin returns the InPlace of a command that changes a part of a string. needs is its Needs: 0 if the string is long enough.
func writesWithin(needs func(*ReadCall, *Command) int64) func(*ReadCall) bool {
	return func(c *ReadCall) bool { return needs(c, nil) == 0 }
}

// hsetInPlace is for commands that give fields values.
func hsetInPlace(c *ReadCall) bool {
	var scratch listpack.Scratch
	h := c.peek(c.Args[1])
	if h == nil || h.Kind() != keyspace.KindHash {
		return h != nil // the error needs nothing
	}
	for i := 2; i+1 < len(c.Args); i += 2 {
		if old, ok := h.Hash().Get(c.Args[i], &scratch); !ok || len(old) < len(c.Args[i+1]) {
			return false
		}
	}
	return true
}

// hincrbyInPlace is for commands that change the number in a field.
func hincrbyInPlace(c *ReadCall) bool {
	h := c.peek(c.Args[1])
	return h != nil && (h.Kind() != keyspace.KindHash || h.Hash().Has(c.Args[2]))
}

// zaddInPlace is for ZADD: a member's score is as long as any other.
func zaddInPlace(c *ReadCall) bool {
	first, ok := parseZaddOptions(&c.Request, &zaddOptions{})
	return !ok || hasMembers(c, first+1)
}

// zincrbyInPlace is for ZINCRBY.
func zincrbyInPlace(c *ReadCall) bool { return hasMembers(c, 3) }

// hasMembers reports whether every other argument from the first on is a member of the sorted set.
func hasMembers(c *ReadCall, first int) bool {
	z := c.peek(c.Args[1])
	if z == nil || z.Kind() != keyspace.KindZSet {
		return z != nil
	}
	for i := first; i < len(c.Args); i += 2 {
		if _, ok := z.ZSet().Score(c.Args[i]); !ok {
			return false
		}
	}
	return true
}

// standIn returns the value with which a key goes to a transaction that needs none: a string that says how many bytes it has.
func standIn(v *keyspace.Value) []byte {
	n := v.MemUsage()
	if v.Kind() == keyspace.KindString {
		n = v.StrLen()
	}
	s := keyspace.NewString(strconv.AppendInt(nil, int64(n), 10))
	return rdb.AppendWholeDump(nil, &s)
}
