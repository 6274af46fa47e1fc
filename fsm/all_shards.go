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

// A command about all keys runs at each group of a server in plain mode, at another moment at each, and slots may change their group
// meanwhile. So the groups say in the same transaction which slots they serve, and whoever has asked sees whether each slot was counted
// once.

// servedCommand is an internal read: it isn't in the log, and no client can send it.
var servedCommand = &Command{Read: onRead(served), Level: rules.Shards, Forwardable: true, Spec: command.Spec{Name: "#SERVED", Arity: 1}}

// ServedSlots returns the step that replies which slots the group serves.
func ServedSlots() Op {
	return Op{Cmd: servedCommand, Args: [][]byte{[]byte(servedCommand.Name)}, Slot: -1}
}

// served implements #served. Reply: the epoch since which it is so, and the slots.
func served(c *frame) {
	owned, epoch := c.m.Owned()
	c.BulkString(strconv.FormatUint(epoch, 10) + " " + formatOwned(owned))
}

var errServed = errors.New("malformed list of slots that a group serves")

// ParseServed returns what #served has replied, without the reply's head and end.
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

// ServedIn returns the slots that a group served when a snapshot was made, nil for all, and reads no more of it than its beginning.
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

// Join adds slots to a set, and reports whether none of them was there.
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

// Strayed reports whether a key is another group's, on a server whose clients see no slots: what happens to it isn't seen here.
func (m *Machine) Strayed(key []byte) bool {
	return m.owned != nil && !m.slotted && !m.owned.Has(hashslot.Of(key))
}

// A SWAPDB on a server with several groups is a step in the log of each (slots/swap.go). It may come twice, from whoever has it carried
// out, and late: so each has a number, and a group exchanges databases only for a higher one than the last.

// Swap returns the step that exchanges two databases of the group, once for a number.
func Swap(number uint64, a, b int) Op {
	return internalOp("#swapdb", strconv.FormatUint(number, 10), strconv.Itoa(a), strconv.Itoa(b))
}

// swapOnce implements #swapdb number index1 index2.
func swapOnce(c *frame) {
	number, err := strconv.ParseUint(string(c.Args[1]), 10, 64)
	all := c.m.Databases.early
	if c.m.Databases.said > 0 {
		all = keyspace.MostDatabases // whoever has it carried out knows how many there are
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
