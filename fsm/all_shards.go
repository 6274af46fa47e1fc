package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file supports commands that concern all shards of a server in plain mode, in which the
// shards appear to clients as a single Redis server.
//
// A command on all keys runs on each shard at a different time, and slots may migrate in between.
// Each shard therefore reports the slots that it serves in the same transaction, and the caller
// checks that every slot was counted exactly once.

// servedCommand is an internal read. It is never logged, and no client can send it.
var servedCommand = &Command{Read: onRead(served), Level: rules.Shards, Forwardable: true, Spec: command.Spec{Name: "#SERVED", Arity: 1}}

// ServedSlots returns an operation that replies with the slots that the shard serves.
func ServedSlots() Op {
	return Op{Cmd: servedCommand, Args: [][]byte{[]byte(servedCommand.Name)}, Slot: -1}
}

// served implements #served. Reply: the epoch at which the served slots last changed, and the
// slots.
func served(c *frame) {
	owned, epoch := c.m.Owned()
	c.BulkString(strconv.FormatUint(epoch, 10) + " " + formatOwned(owned))
}

var errServed = errors.New("malformed list of slots that a group serves")

// ParseServed parses the reply of #served, given without its RESP framing.
func ParseServed(text []byte) (slots SlotSet, epoch uint64, err error) {
	head, ranges, ok := bytes.Cut(text, []byte{' '})
	if epoch, err = strconv.ParseUint(string(head), 10, 64); err != nil || !ok {
		return slots, 0, errServed
	}
	if string(ranges) == ownsAll {
		slots.Add(0, hashslot.Count-1)
	} else {
		parseSlots(&slots, bytes.Fields(ranges))
	}
	return slots, epoch, nil
}

// ServedIn returns the slots that a shard served when it wrote the snapshot r, or nil for all
// slots. It reads only the beginning of the snapshot. The log archive uses it on its snapshots.
func ServedIn(r io.Reader) (*SlotSet, error) {
	for d := rdb.NewDecoder(r); ; {
		rec, err := d.Next()
		switch {
		case err != nil:
			return nil, err
		case rec.Kind != rdb.AuxField:
			return nil, fmt.Errorf("%w: no field %s", ErrSnapshot, auxOwned)
		case string(rec.Name) == auxOwned && string(rec.Text) == ownsAll:
			return nil, nil
		case string(rec.Name) == auxOwned:
			var slots SlotSet
			parseSlots(&slots, bytes.Fields(rec.Text))
			return &slots, nil
		}
	}
}

// Join adds the slots of more to s, and reports whether the two sets were disjoint.
func (s *SlotSet) Join(more *SlotSet) bool {
	apart := !s.meets(more)
	for i := range s {
		s[i] |= more[i]
	}
	return apart
}

// All reports whether every slot is in the set.
func (s *SlotSet) All() bool {
	for _, word := range s {
		if word != 1<<64-1 {
			return false
		}
	}
	return true
}

// Strayed reports whether the server is in plain mode and the key belongs to another shard. This
// machine does not see changes to such a key. WATCH therefore treats it as changed.
func (m *Machine) Strayed(key []byte) bool {
	return m.owned != nil && !m.slotted && !m.owned.Has(hashslot.Of(key))
}

// Misrouted reports whether the sender of u has missed that the server was split into shards. The
// shard must then skip the whole batch. Checking only the keys would not do, because a command such
// as FLUSHDB names none, and would run on a part of the data.
func (tr *Transfer) Misrouted(u *Unit) bool {
	return u.Unsharded && tr.m.owned != nil && !tr.m.owned.All()
}

// Swap returns an operation that swaps two databases of the shard, at most once per number.
//
// With several shards, SWAPDB is an operation in the log of each (slots/swap.go). Any node may
// deliver it, even twice or late, so a shard swaps only if the number is higher than the last one.
func Swap(number uint64, a, b int) Op {
	return internalOp("#swapdb", strconv.FormatUint(number, 10), strconv.Itoa(a), strconv.Itoa(b))
}

// swapOnce implements #swapdb number index1 index2.
func swapOnce(c *frame) {
	number, err := strconv.ParseUint(string(c.Args[1]), 10, 64)
	// said is the number of databases that was last logged, and early applies until there is one.
	all := c.m.Databases.early
	if c.m.Databases.said > 0 {
		all = keyspace.MostDatabases // The client's node has checked the indexes.
	}
	a, b, problem := SwapArgs(c.Args[1:], all)
	if err != nil || problem != "" {
		c.Error(call.ErrDBIndex)
		return
	}
	if number > c.m.swapped {
		c.m.swapped = number
		c.swap(a, b)
		c.Propagate(wordSwapDB, c.Args[2], c.Args[3])
	}
	c.OK()
}
