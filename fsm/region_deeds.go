package fsm

import (
	"bytes"
	"slices"

	"github.com/quorate/quorate/fsm/cells"
	"github.com/quorate/quorate/fsm/converge"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/slots/hashslot"
)

// Where several regions write, commands leave deeds (package converge). Most are read off their effects (feed.go), and what isn't known there has replaced its
// keys, which is never wrong. A handler says them itself if it counts, or if its effect doesn't name what it has touched.

// deeds notes those of the running entry.
type deeds struct{ Region }

// saysDeeds reports whether a handler is to say its deeds. Its effects count for nothing then.
func saysDeeds(c *WriteCall) (deeds, bool) {
	m := c.m
	if !m.region.state.Merges() || m.streaming {
		return deeds{}, false
	}
	m.region.said = true
	return deeds{Region{m}}, true
}

// unheard has effects count for nothing until the function is called that it returns.
func (d deeds) unheard() (again func()) {
	part := &d.m.region
	before := part.said
	part.said = true
	return func() { part.said = before }
}

func (d deeds) did(db int, key []byte, deed converge.Deed) {
	slot := hashslot.Of(key)
	if borrowed := d.m.KeyLoans.step.has(db, key); borrowed || d.stamps(db, slot, key) {
		d.add(slot, db, key, deed, borrowed)
	}
}

func (d deeds) add(slot uint16, db int, key []byte, deed converge.Deed, borrowed bool) {
	e := &d.m.region.effects
	from := len(e.text)
	e.text = deed.Append(e.text, db, key)
	e.all = append(e.all, slotEffect{slot: slot, from: from, to: len(e.text), borrowed: borrowed, looks: !deed.Writes()})
}

// countsString says that a number is about to be added to a string; e is nil if there is none.
func (d deeds) countsString(c *WriteCall, e *keyspace.Entry) {
	var before []byte
	if e != nil {
		before = e.Str(nil)
	}
	d.did(c.DB, c.Args[1], converge.Count(keyspace.KindString, nil, before, e != nil))
}

// scored says what ZADD has done to a member that had a score, if there is set.
func (d deeds) scored(c *WriteCall, o *zaddOptions, member []byte, before float64, there bool, what zaddOutcome) {
	switch {
	case what == zaddRefused, what == zaddNaN:
	case o.incr:
		d.did(c.DB, c.Args[1], converge.Count(keyspace.KindZSet, member, cells.ScoreText(before), there))
	default:
		d.did(c.DB, c.Args[1], converge.Put(keyspace.KindZSet, member))
	}
}

// removesSpan says that the members of some ranks are about to be removed.
func (d deeds) removesSpan(db int, key []byte, z *keyspace.ZSet, start, end int) {
	var members [][]byte
	z.Range(start, end, false, func(member []byte, _ float64) bool {
		members = append(members, bytes.Clone(member))
		return true
	})
	if len(members) > 0 {
		d.did(db, key, converge.Put(keyspace.KindZSet, members...))
	}
}

// indexesOf returns where a list has a value, in order: up to count times from its head, from its tail if that is negative, and with 0 all.
func indexesOf(l *keyspace.List, value []byte, count int) (found []int) {
	each := l.Each
	if count < 0 {
		each, count = l.EachReverse, -count
	}
	each(func(i int, element []byte) bool {
		if bytes.Equal(element, value) {
			found = append(found, i)
		}
		return count == 0 || len(found) < count
	})
	slices.Sort(found)
	return found
}

// trimmed says that LTRIM has left some elements of a list that had so many, from an index on that may count from the end.
func (d deeds) trimmed(c *WriteCall, before, start, left int) {
	if start < 0 {
		start = max(before+start, 0)
	}
	if left == 0 {
		d.did(c.DB, c.Args[1], converge.Replace())
	} else if left < before {
		d.did(c.DB, c.Args[1], converge.Splice(0, start))
		d.did(c.DB, c.Args[1], converge.Splice(converge.End, before-start-left))
	}
}

// before notes what a command may change of which its effects don't say how it was.
func (d deeds) before(c *WriteCall, cmd *Command) {
	if d.m.region.said = false; cmd.Group != "list" {
		return
	}
	var buf [16]int
	keys, _ := cmd.AppendKeys(buf[:0], c.Args)
	for _, i := range keys {
		if e := c.db().Find(hashslot.Of(c.Args[i]), c.Args[i]); e != nil && e.Kind() == keyspace.KindList {
			d.did(c.DB, c.Args[i], converge.See(e.List().Len()))
		}
	}
}

// everyOther returns the first of each pair.
func everyOther(pairs [][]byte) (first [][]byte) {
	for i := 0; i < len(pairs); i += 2 {
		first = append(first, pairs[i])
	}
	return first
}

// ofEffect notes the deeds of an effect whose first key is key.
func (d deeds) ofEffect(op *Op, key []byte) {
	cmd, args, db := op.Cmd, op.Args, op.DB
	did := func(deed converge.Deed) { d.did(db, key, deed) }
	written := func(deed converge.Deed) {
		op.commandUses(seesValue, func(db int, key []byte, use Use) {
			if use.Writes {
				d.did(db, key, deed)
			}
		})
	}
	switch cmd.Name {
	case "PFADD", "PFMERGE", "PFCOUNT", "PFDEBUG":
		written(converge.Put(keyspace.KindString, nil))
	case "EXPIRE", "PEXPIRE", "EXPIREAT", "PEXPIREAT", "PERSIST", "GETEX":
		did(converge.Time())
	case "HSET", "HMSET", "HSETNX":
		did(converge.Put(keyspace.KindHash, everyOther(args[2:])...))
	case "HDEL":
		did(converge.Put(keyspace.KindHash, args[2:]...))
	case "HPERSIST":
		did(converge.TimeOf(args[4:]...))
	case "HPEXPIREAT":
		did(converge.TimeOf(args[5:]...))
	case "SREM":
		did(converge.Put(keyspace.KindSet, args[2:]...))
	case "SMOVE":
		written(converge.Put(keyspace.KindSet, args[3]))
	case "ZREM":
		did(converge.Put(keyspace.KindZSet, args[2:]...))
	default:
		switch stream, shared := d.shares(db, key); {
		case shared && writesStream(cmd):
			stream.ofEffect(cmd, args)
		case cmd.Name == "SET" && slices.ContainsFunc(args[3:], func(a []byte) bool { return isWord(a, "KEEPTTL") }):
			did(converge.Put(keyspace.KindString, nil))
		case writesStream(cmd), patchesString(cmd):
			did(converge.Patch(args))
		case !d.ofListEffect(op):
			written(converge.Replace())
		}
	}
}

// ofListEffect is ofEffect for what changes some elements of a list, and reports whether it is such.
func (d deeds) ofListEffect(op *Op) bool {
	args, db := op.Args, op.DB
	side := func(left bool) int {
		if left {
			return 0
		}
		return converge.End
	}
	list := func(key []byte) *keyspace.List { return d.m.ks.DB(db).Find(hashslot.Of(key), key).List() }
	move := func(fromLeft, toLeft bool) {
		d.did(db, args[1], converge.Splice(side(fromLeft), 1))
		d.did(db, args[2], converge.Splice(side(toLeft), 0, endOf(list(args[2]), toLeft)))
	}
	switch name := op.Cmd.Name; name {
	case "RPUSH", "RPUSHX":
		d.did(db, args[1], converge.Splice(converge.End, 0, args[2:]...))
	case "LPUSH", "LPUSHX":
		values := slices.Clone(args[2:])
		slices.Reverse(values)
		d.did(db, args[1], converge.Splice(0, 0, values...))
	case "LPOP", "RPOP":
		n := int64(1)
		if len(args) > 2 {
			n, _ = keyspace.ParseInt(args[2]) // the command has read it
		}
		d.did(db, args[1], converge.Splice(side(name == "LPOP"), int(n)))
	case "LSET":
		at, _ := keyspace.ParseInt(args[2]) // likewise
		if at < 0 {
			at += int64(list(args[1]).Len())
		}
		d.did(db, args[1], converge.Splice(int(at), 1, args[3]))
	case "LMOVE":
		move(isWord(args[3], "LEFT"), isWord(args[4], "LEFT"))
	case "RPOPLPUSH":
		move(false, true)
	default:
		return false
	}
	return true
}

// Deeds about borrowed keys go back with them, as a note. Else a count in a transaction over several groups would be a
// new value for its lender, and lose against another region's.

const deedsName = "deeds"

// giveBack adds them to the keys that each lender gets.
func (d deeds) giveBack(b *borrowing, changed [][]HeldKey) {
	e, texts := &d.m.region.effects, make([][]byte, len(changed))
	e.all = slices.DeleteFunc(e.all, func(one slotEffect) bool {
		if one.borrowed {
			converge.EachDeed(e.text[one.from:one.to], func(db int, key []byte, _ converge.Deed) {
				lender := b.keys[watchedKey{db, string(key)}].lender
				texts[lender] = append(texts[lender], e.text[one.from:one.to]...)
			})
		}
		return one.borrowed
	})
	for lender, text := range texts {
		if len(text) > 0 {
			changed[lender] = append(changed[lender], noteFor(&b.loans[lender], deedsName, text))
		}
	}
}

// takeBack notes the deeds that have come with the keys of a loan, before these get their values.
func (d deeds) takeBack(lo *loan, changed []HeldKey) {
	told := map[watchedKey]bool{}
	isLent := func(db int, key []byte) bool {
		k := d.m.KeyLoans.lent[watchedKey{db, string(key)}]
		return k != nil && k.loan == lo
	}
	for _, text := range notesIn(changed, deedsName) {
		converge.EachDeed(text, func(db int, key []byte, deed converge.Deed) {
			if isLent(db, key) {
				told[watchedKey{db, string(key)}] = told[watchedKey{db, string(key)}] || deed.Writes()
				d.did(db, key, deed)
			}
		})
	}
	for _, h := range changed {
		switch _, note := ownName(&h); {
		case note, !isLent(h.DB, h.Key), told[watchedKey{h.DB, string(h.Key)}]:
		case h.Value == nil && h.Aside == nil:
			d.lapse(h.DB, h.Key)
		case !d.wasRead(&h):
			d.did(h.DB, h.Key, converge.Replace())
		}
	}
}

// wasRead reports whether a key that comes back changed without a deed is a stream whose groups have read, which is this region's own matter.
func (d deeds) wasRead(h *HeldKey) bool {
	_, shared := d.shares(h.DB, h.Key)
	e := d.m.ks.DB(h.DB).Find(hashslot.Of(h.Key), h.Key)
	return shared && e != nil && e.Kind() == keyspace.KindStream
}
