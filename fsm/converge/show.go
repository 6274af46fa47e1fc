package converge

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/quorate/quorate/fsm/cells"
	"github.com/quorate/quorate/fsm/keyspace"
)

// In an active-active database, another region's writes are merged with a key's local CRDT elements
// ("cells"). This file makes the result visible ("shows" it) by running ordinary commands, so that
// WATCH, keyspace notifications, blocked clients and Redis replicas observe it like any other
// write.

// run runs a command with the key as its first argument, and reloads the key. It ignores errors:
// callers pass valid arguments, and must inspect k.value if the command can still fail.
func (k *key) run(command string, words ...[]byte) {
	k.Run(k.db, append([][]byte{[]byte(command), k.name}, words...))
	k.reload()
}

// runIfAny is run unless there are no words.
func (k *key) runIfAny(command string, words [][]byte) {
	if len(words) > 0 {
		k.run(command, words...)
	}
}

func number[N int | int64](n N) []byte { return strconv.AppendInt(nil, int64(n), 10) }

// show updates the keyspace to match the elements of type kind in some, which are all or a part of
// the key's merged elements. It also applies the deadline in the key's CRDT metadata (its header).
// The key must not hold another type, and kind must not be a stream. For a list, some must contain
// all elements.
func (k *key) show(kind keyspace.Kind, some []cells.Cell) {
	from := slices.IndexFunc(some, func(c cells.Cell) bool { return c.Kind == kind })
	to := from
	for from >= 0 && to < len(some) && some[to].Kind == kind {
		to++
	}
	if some = some[max(from, 0):max(to, 0)]; len(some) > 0 {
		switch kind {
		case keyspace.KindString:
			k.showValue(&some[0])
		case keyspace.KindObject:
			k.showObject(&some[0])
		case keyspace.KindList:
			k.showList(some)
		case keyspace.KindSet, keyspace.KindZSet, keyspace.KindHash:
			k.showMembers(kind, some)
		case keyspace.KindStream:
			panic("converge: a stream needs showStream")
		}
	}
	k.showTime()
}

func (k *key) showTime() {
	switch until := k.head.times.Until(); {
	case k.value == nil, until == k.until:
	case until == 0:
		k.run("PERSIST")
	default:
		k.run("PEXPIREAT", number(until))
	}
}

func (k *key) showValue(c *cells.Cell) {
	value, _ := c.Value()
	switch now, until := k.shownCell(c.Kind, nil), k.head.times.Until(); {
	case now.exists && bytes.Equal(now.value, value):
	case until != 0:
		k.run("SET", value, []byte("PXAT"), number(until))
	default:
		k.run("SET", value)
	}
}

// showObject replaces the key's object (a value of a module type, which is a single element) with
// the winning version, if that differs.
func (k *key) showObject(c *cells.Cell) {
	if dump, _ := c.Value(); !bytes.Equal(k.shownCell(c.Kind, nil).value, dump) {
		k.run("RESTORE", number(k.head.times.Until()), dump, []byte("REPLACE"), []byte("ABSTTL"))
	}
}

// showMembers updates a set, sorted set or hash. It adds before it removes, so that the key is not
// deleted in between for being empty.
func (k *key) showMembers(kind keyspace.Kind, some []cells.Cell) {
	var add, remove [][]byte
	var timed []*cells.Cell
	for i := range some {
		c := &some[i]
		value, there := c.Value()
		now := k.shownCell(kind, c.Name)
		switch {
		case !there && now.exists:
			remove = append(remove, c.Name)
		case !there, now.exists && bytes.Equal(now.value, value) && now.until == c.Times.Until():
		case !now.exists && k.DefersExpiry && k.isExpired(c.Times): // an expired field stays hidden
		case kind == keyspace.KindSet:
			add = append(add, c.Name)
		case kind == keyspace.KindZSet:
			add = append(add, value, c.Name)
		default:
			if add = append(add, c.Name, value); c.Times.Until() != 0 {
				timed = append(timed, c)
			}
		}
	}
	commands := map[keyspace.Kind][2]string{keyspace.KindSet: {"SADD", "SREM"}, keyspace.KindZSet: {"ZADD", "ZREM"}, keyspace.KindHash: {"HSET", "HDEL"}}[kind]
	k.runIfAny(commands[0], add)
	for _, c := range timed {
		k.run("HPEXPIREAT", number(c.Times.Until()), []byte("FIELDS"), number(1), c.Name)
	}
	k.runIfAny(commands[1], remove)
	if kind == keyspace.KindZSet && k.SignsZeros {
		k.showZeroSigns(add)
	}
}

// showZeroSigns corrects the members that ZADD has left with a zero of the wrong sign. added are
// its scores and members. As in Redis, ZADD does not replace 0 by -0 or the reverse, and a listpack
// stores both as 0. The set is therefore converted to a skiplist, and each such member gets the
// score 1 before its zero. Storing 0 in all regions instead would change what the writer's clients
// read.
func (k *key) showZeroSigns(added [][]byte) {
	var detour, wanted [][]byte
	for pair := range slices.Chunk(added, 2) {
		score, member := pair[0], pair[1]
		if (string(score) == "0" || string(score) == "-0") && !bytes.Equal(k.shownCell(keyspace.KindZSet, member).value, score) {
			detour, wanted = append(detour, number(1), member), append(wanted, score, member)
		}
	}
	if len(wanted) == 0 || !k.shows(keyspace.KindZSet) {
		return
	}
	if _, packed := k.value.ZSet().Packed(); packed { // SORT converts it to a skiplist
		k.run("SORT", []byte("BY"), []byte("nosort"), []byte("LIMIT"), number(0), number(0))
	}
	k.run("ZADD", detour...)
	k.run("ZADD", wanted...)
}

func (k *key) showList(all []cells.Cell) {
	var s splice
	for i := range all {
		if value, there := all[i].Value(); there {
			s.values = append(s.values, value)
		}
	}
	s.n = k.length()
	k.showSplice(s)
}

// showSplice replaces the s.n elements from index s.at of the visible list with s.values, skipping
// the unchanged prefix and suffix. Unless a single LSET will do, it pops from the nearer end of the
// list through that range, and pushes the new values and the other popped elements.
func (k *key) showSplice(s splice) {
	if k.value == nil {
		k.runIfAny("RPUSH", s.values)
		return
	}
	old := elements(k.value.List(), s.at, s.at+s.n)
	for len(old) > 0 && len(s.values) > 0 && bytes.Equal(old[0], s.values[0]) {
		old, s.values, s.at = old[1:], s.values[1:], s.at+1
	}
	for len(old) > 0 && len(s.values) > 0 && bytes.Equal(old[len(old)-1], s.values[len(s.values)-1]) {
		old, s.values = old[:len(old)-1], s.values[:len(s.values)-1]
	}
	switch s.n = len(old); {
	case s.n+len(s.values) == 0:
		return
	case s.n == 1 && len(s.values) == 1:
		k.run("LSET", number(s.at), s.values[0])
		return
	}
	left, pop, push := s.atEnd(k.value.List())
	side := "R"
	if left {
		side = "L"
	}
	if pop > 0 {
		k.run(side+"POP", number(pop))
	}
	k.runIfAny(side+"PUSH", push)
}
