package forward

import (
	"bytes"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store"
)

// This file gives a script that calls KEYS, SCAN, DBSIZE or RANDOMKEY a consistent view of all
// shards. Under the lock on all keys (hold.go), each shard answers the command, and the answers are
// sent ahead of the script. If the script then needs further keys or answers, it is rolled back and
// runs again.

// pin returns an operation that gives all runs under the lock the same random seed and the same
// result of TIME. A script may derive key names from either, and would otherwise need different
// keys in each run. That time is later than any that a shard has given to a script, because scripts
// use TIME as a source of unique values.
func (e *allGroups) pin() ([]fsm.Op, error) {
	if !e.s.fw.n.Map().Level.Has(rules.KeyDiscovery) {
		return nil, nil
	}
	times, err := e.each(e.hold.groups, fsm.ScriptTime(0))
	if err != nil {
		return nil, store.ErrNotLeader // The script has not run, so a retry is safe.
	}
	latest := time.Now().UnixMicro()
	for _, t := range times {
		micros, _ := strconv.ParseInt(string(t[1:max(len(t)-2, 1)]), 10, 64) // an error counts as 0
		latest = max(latest, micros)
	}
	return []fsm.Op{fsm.Pin(rand.Uint64(), latest+1)}, nil
}

var keysCommand, scanCommand = fsm.CommandOf("KEYS"), fsm.CommandOf("SCAN")

// answers runs the command in q on all shards, and returns an answer for each that serves slots. An
// answer has the key names that the command returned, and the shard's key count. The count serves
// DBSIZE, and lets RANDOMKEY weight the shards by their size.
func (e *allGroups) answers(q *fsm.Question) ([]fsm.Answer, error) {
	ask := fsm.Op{Cmd: fsm.CommandNamed(q.Args), Args: q.Args, DB: q.DB, Slot: -1}
	if ask.Cmd == scanCommand && len(q.Args) > 1 { // Fetch all matching keys in one call.
		ask.Args = append([][]byte{q.Args[0], []byte("0")}, q.Args[2:]...)
		ask.Args = append(ask.Args, []byte("COUNT"), strconv.AppendInt(nil, math.MaxInt32, 10))
	}
	size := fsm.Op{Cmd: dbsizeCommand, Args: [][]byte{[]byte("DBSIZE")}, DB: q.DB, Slot: -1}
	ops := []fsm.Op{size, ask}
	if ask.Cmd.Name == "RANDOMKEY" && e.s.locksAllKeys() {
		// The operation may delete keys before it calls RANDOMKEY. Fetch several random keys, and
		// some further ones in case it deletes all of those.
		spare := fsm.Op{Cmd: scanCommand, Args: bytes.Fields([]byte("SCAN 0 COUNT 100")), DB: q.DB, Slot: -1}
		ops = slices.Concat(ops[:1], slices.Repeat(ops[1:], fsm.RandomNames), []fsm.Op{spare})
	}
	parts, err := e.queryAll(ops...)
	if r := (*refused)(nil); errors.As(err, &r) && fsm.ReplyDropped(r.reply) {
		return nil, store.ErrNoMemory
	}
	total := 0
	for _, p := range parts {
		total += len(p.replies[1])
	}
	if !e.admitNames(total) {
		return nil, store.ErrNoMemory
	}
	var all []fsm.Answer
	for _, p := range parts {
		slot, none := first(&p.served)
		if none != nil {
			continue
		}
		a := fsm.Answer{Slot: slot, Keys: number(p.replies[0])}
		for i, said := range p.replies {
			switch {
			case said[0] == '-' || isNull(said):
			case ops[i].Cmd == scanCommand:
				a.Names = append(a.Names, bulks(items(said)[1])...)
			case ops[i].Cmd == keysCommand:
				a.Names = bulks(said)
			case said[0] == '$': // RANDOMKEY
				a.Names = append(a.Names, bulk(said))
			}
		}
		all = append(all, a)
	}
	return all, err
}

// admitNames reports whether there is memory to add a reply of that many bytes of key names to the
// operation. It needs a multiple of that size: each short name gets its own slice when the reply is
// parsed, and all names so far are copied several times when the operation runs.
func (e *allGroups) admitNames(bytes int) bool {
	const whileParsed, whileRun = 8, 4
	e.nameBytes += int64(bytes)
	need := whileParsed*int64(bytes) + whileRun*e.nameBytes
	return need < headroom.Asking || headroom.Fits(need)
}

func bulks(reply []byte) (all [][]byte) {
	for _, one := range items(reply) {
		all = append(all, bulk(one))
	}
	return all
}

// first returns the first slot of a set, or errSlotsMoving if the set is empty.
func first(slots *fsm.SlotSet) (uint16, error) {
	slot, err := uint16(0), errSlotsMoving
	slots.Ranges(func(from, _ uint16) {
		if err != nil {
			slot, err = from, nil
		}
	})
	return slot, err
}
