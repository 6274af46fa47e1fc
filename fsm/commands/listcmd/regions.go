package listcmd

import (
	"bytes"
	"slices"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/converge"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/listpack"
)

// This file describes list writes to other regions. In an active-active database, each write leaves
// mutation records, so that concurrent changes to one list can be merged. The record
// converge.Splice(at, n, values...) says that values replaced up to n elements from index at.
// Secondary regions receive changes slot by slot, so the split functions turn a move between two
// slots into one command for each key.

// indexesOf returns the indexes of the first count occurrences of value, in ascending order. A
// negative count searches from the tail, and 0 finds all.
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

// endOf returns the first or the last element of a list.
func endOf(l *keyspace.List, left bool) []byte {
	at := l.Len() - 1
	if left {
		at = 0
	}
	element, _ := l.Index(at, &listpack.Scratch{})
	return element
}

// endPosition returns the position of a list's head or tail in a mutation record.
func endPosition(left bool) int {
	if left {
		return 0
	}
	return converge.End
}

// recordTrim records that LTRIM has kept left elements of a list of length before. The first of
// them was at index start, which counts from the tail if it is negative.
func recordTrim(c *call.WriteCall, before, start, left int) {
	if start < 0 {
		start = max(before+start, 0)
	}
	if left == 0 {
		c.Record(c.Args[1], converge.Replace())
	} else if left < before {
		c.Record(c.Args[1], converge.Splice(0, start))
		c.Record(c.Args[1], converge.Splice(converge.End, before-start-left))
	}
}

// rpushMutations records the elements that RPUSH or RPUSHX has appended.
func rpushMutations(e call.Effect, args [][]byte) {
	e.Record(args[1], converge.Splice(converge.End, 0, args[2:]...))
}

// lpushMutations records the elements that LPUSH or LPUSHX has prepended.
func lpushMutations(e call.Effect, args [][]byte) {
	values := slices.Clone(args[2:])
	slices.Reverse(values)
	e.Record(args[1], converge.Splice(0, 0, values...))
}

// lsetMutations records the element that LSET has replaced.
func lsetMutations(e call.Effect, args [][]byte) {
	at, _ := keyspace.ParseInt(args[2]) // The handler has validated it.
	if at < 0 {
		at += int64(e.Find(args[1]).List().Len())
	}
	e.Record(args[1], converge.Splice(int(at), 1, args[3]))
}

func lpopMutations(e call.Effect, args [][]byte) { recordPop(e, args, true) }
func rpopMutations(e call.Effect, args [][]byte) { recordPop(e, args, false) }

// recordPop records the elements that LPOP or RPOP has removed.
func recordPop(e call.Effect, args [][]byte, left bool) {
	n := int64(1)
	if len(args) > 2 {
		n, _ = keyspace.ParseInt(args[2]) // The handler has validated it.
	}
	e.Record(args[1], converge.Splice(endPosition(left), int(n)))
}

func lmoveMutations(e call.Effect, args [][]byte) {
	recordMove(e, args, call.IsWord(args[3], "LEFT"), call.IsWord(args[4], "LEFT"))
}

func rpoplpushMutations(e call.Effect, args [][]byte) { recordMove(e, args, false, true) }

// recordMove records that an element has moved from the list args[1] to the list args[2].
func recordMove(e call.Effect, args [][]byte, fromLeft, toLeft bool) {
	e.Record(args[1], converge.Splice(endPosition(fromLeft), 1))
	e.Record(args[2], converge.Splice(endPosition(toLeft), 0, endOf(e.Find(args[2]).List(), toLeft)))
}

func splitLmove(e call.Effect, args [][]byte) {
	splitMove(e, args, call.IsWord(args[3], "LEFT"), call.IsWord(args[4], "LEFT"))
}

func splitRpoplpush(e call.Effect, args [][]byte) { splitMove(e, args, false, true) }

// splitMove replicates a move as a pop and a push, so that long queues are not sent in full.
func splitMove(e call.Effect, args [][]byte, fromLeft, toLeft bool) {
	pop, push := "RPOP", "RPUSH"
	if fromLeft {
		pop = "LPOP"
	}
	if toLeft {
		push = "LPUSH"
	}
	e.Send([]byte(pop), args[1])
	e.Send([]byte(push), args[2], endOf(e.Find(args[2]).List(), toLeft))
}
