package stringcmd

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

// fieldOp is one operation of BITFIELD.
type fieldOp struct {
	what     byte // 'g'et, 's'et or 'i'ncrby
	overflow overflow
	kind     intType
	at       int64 // the bit offset
	value    int64 // the operand of SET or INCRBY
}

// fieldOps parses the operations of BITFIELD, or writes the error. last is the highest bit offset
// that they write, or -1 if they only read.
func fieldOps(c *call.ReadCall) (ops []fieldOp, last int64, ok bool) {
	last = -1
	o := overflowWrap
	for i := 2; i < len(c.Args); {
		left := len(c.Args) - i - 1
		op := fieldOp{}
		switch word := c.Args[i]; {
		case call.IsWord(word, "GET") && left >= 2:
			op.what = 'g'
		case call.IsWord(word, "SET") && left >= 3:
			op.what = 's'
		case call.IsWord(word, "INCRBY") && left >= 3:
			op.what = 'i'
		case call.IsWord(word, "OVERFLOW") && left >= 1:
			if o, ok = parseOverflow(c.Args[i+1]); !ok {
				c.Error(errBitfieldOver)
				return nil, 0, false
			}
			i += 2
			continue
		default:
			c.Error(call.ErrSyntax)
			return nil, 0, false
		}
		op.overflow = o
		if op.kind, ok = parseIntType(c.Args[i+1]); !ok {
			c.Error(errBitfieldType)
			return nil, 0, false
		}
		if op.at, ok = bitOffset(c, i+2, op.kind.bits); !ok {
			return nil, 0, false
		}
		i += 3
		if op.what != 'g' {
			if op.value, ok = c.IntArg(i); !ok {
				return nil, 0, false
			}
			last = max(last, op.at+op.kind.bits-1)
			i++
		}
		ops = append(ops, op)
	}
	return ops, last, true
}

func parseOverflow(arg []byte) (overflow, bool) {
	switch {
	case call.IsWord(arg, "WRAP"):
		return overflowWrap, true
	case call.IsWord(arg, "SAT"):
		return overflowSat, true
	case call.IsWord(arg, "FAIL"):
		return overflowFail, true
	}
	return 0, false
}

// bitfield implements BITFIELD key [GET encoding offset | [OVERFLOW WRAP | SAT | FAIL] SET encoding
// offset value | INCRBY encoding offset increment ...]. Reply for each operation: the old value for
// GET and SET, the sum for INCRBY, or null if OVERFLOW FAIL prevented the write.
//
// The string is first extended for all writes, including those that then fail.
//
// Source: Redis 7.0 docs for BITFIELD.
func bitfield(c *call.WriteCall) {
	ops, last, ok := fieldOps(&c.ReadCall)
	if !ok {
		return
	}
	if last < 0 {
		readFields(&c.ReadCall, ops)
		return
	}
	key := c.Args[1]
	s, grew := growString(c, key, last)
	if s == nil {
		return
	}
	changes := 0
	c.Array(len(ops))
	for i := range ops {
		op := &ops[i]
		old := op.kind.get(s, op.at)
		reply, value := old, old
		switch op.what {
		case 'i':
			value, ok = op.kind.add(old, op.value, op.overflow)
			reply = value
		case 's':
			value, ok = op.kind.fit(op.value, op.overflow)
		default:
			c.Int(old)
			continue
		}
		if !ok {
			c.Null()
			continue
		}
		c.Int(reply)
		op.kind.set(s, op.at, value)
		if grew || value != old {
			changes++
		}
	}
	switch {
	case changes > 0:
		c.Changed('$', "setbit", key)
		c.AddChanges(changes - 1)
	case grew:
		c.Modified(key) // without an event, as in Redis
		c.AddChanges(-1)
		c.PropagateAlways() // Redis fails to propagate the growth.
	}
}

// readingBitfield returns the read-only form of BITFIELD, or nil if any argument is SET or INCRBY.
func readingBitfield(args [][]byte) *call.Command {
	for _, a := range args[2:] {
		if call.IsWord(a, "SET") || call.IsWord(a, "INCRBY") {
			return nil
		}
	}
	return bitfieldReads
}

// bitfieldReads is the read-only form of BITFIELD.
var bitfieldReads = &call.Command{Read: bitfieldGets}

func init() {
	for _, c := range bitCommands {
		if c.Name == "BITFIELD" {
			bitfieldReads.Spec = c.Spec
		}
	}
}

func bitfieldGets(c *call.ReadCall) {
	if ops, _, ok := fieldOps(c); ok {
		readFields(c, ops)
	}
}

// bitfieldRO implements BITFIELD_RO key [GET encoding offset ...].
func bitfieldRO(c *call.ReadCall) {
	ops, last, ok := fieldOps(c)
	switch {
	case !ok:
	case last >= 0:
		c.Error(errBitfieldRO)
	default:
		readFields(c, ops)
	}
}

// readFields runs operations that are all GET.
func readFields(c *call.ReadCall, ops []fieldOp) {
	e, ok := c.FindKind(c.Args[1], keyspace.KindString)
	if !ok {
		return
	}
	var s []byte
	var buf [20]byte
	if e != nil {
		s = e.Str(buf[:])
	}
	c.Array(len(ops))
	for i := range ops {
		c.Int(ops[i].kind.get(s, ops[i].at))
	}
}
