// Package cells defines the conflict-free replicated data types (CRDTs) of active-active keys, so
// that all regions converge regardless of the order in which they receive writes.
//
// A [Key] consists of elements. Each [Cell] is one element, such as a string, a hash field or a set
// member. A write replaces the versions ([Version]) that its region has seen. Concurrent versions
// remain until the next write, and clients see the latest. In a counter, each incarnation of a
// region has its own [Share], and a reset subtracts only the amounts that it has seen.
//
// Deletions need no tombstones. If a region lacks a version that its version vector covers, it has
// deleted that version.
//
// Regions exchange the full state of the elements that a write changed, not the operation.
// [Key.Merge] therefore resolves all conflicts, for deltas and whole slots alike. In return, a
// delta can be merged only after the writes that its region had seen, which causal order requires
// anyway.
//
// The package does not store keys. Package converge connects it to the keyspace.
package cells

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"github.com/quorate/quorate/fsm/hyperloglog"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/planted"
)

// Stamps say when a value was written.
type Stamps struct {
	At   stamp.Stamp // who has seen this one can replace or delete it
	Made stamp.Stamp // of the command that had the value: before At if EXPIRE has written it again
}

// Version is what a write has put into a cell.
type Version struct {
	Stamps
	Value []byte // a score as ScoreText has it, the fields and values of an entry each with its length; nothing for a member of a set
}

// Share is what one life has added to a counter. Sums are exact decimal numbers.
type Share struct {
	From, At stamp.Stamp // of the first and the last addition
	Sum      string
	Gone     stamp.Stamp // up to this one it was taken away,
	Taken    string      // and this was the sum then
}

// Spent reports whether all of it was taken away. It is kept until its life knows, which would go on counting from there otherwise.
func (s Share) Spent() bool { return s.Gone == s.At }

// Never is the time of a write that has said that there is none.
const Never = math.MaxInt64

// Time is when a key or field expires, as one write has said.
type Time struct {
	At    stamp.Stamp
	Until int64 // Unix ms
}

// Times are those of writes that haven't seen each other, in the order of their stamps.
type Times []Time

// Longest returns the one that counts; the zero value if there is none.
func (ts Times) Longest() (longest Time) {
	for _, t := range ts {
		if t.Until >= longest.Until {
			longest = t
		}
	}
	return longest
}

// Until returns the expiry that clients see, 0 for none.
func (ts Times) Until() int64 {
	if until := ts.Longest().Until; until != Never {
		return until
	}
	return 0
}

// Cell is a string, which has no name, a field, member or element of a key, or a part of a stream. An element's name is its place.
type Cell struct {
	Kind     keyspace.Kind
	Name     []byte
	Versions []Version // in the order of their stamps
	Shares   []Share   // in the order of their lives
	Times    Times     // of a field
}

// Compare orders the cells of a key.
func Compare(a, b Cell) int {
	return cmp.Or(cmp.Compare(a.Kind, b.Kind), bytes.Compare(a.Name, b.Name))
}

// Empty reports whether there is nothing to keep.
func (c *Cell) Empty() bool { return len(c.Versions)+len(c.Shares)+len(c.Times) == 0 }

// Latest returns the stamp of the last command of which something is there, 0 if nothing is.
func (c *Cell) Latest() stamp.Stamp {
	latest := c.winner().Made
	for _, s := range c.Shares {
		if !s.Spent() {
			latest = max(latest, s.At)
		}
	}
	return latest
}

func (c *Cell) winner() (best Version) {
	for _, v := range c.Versions {
		if v.Made >= best.Made {
			best = v
		}
	}
	return best
}

func (c *Cell) counts() bool {
	return slices.ContainsFunc(c.Shares, func(s Share) bool { return !s.Spent() })
}

// Value returns what clients see. Beside a text that is no number, what was counted isn't seen.
func (c *Cell) Value() (value []byte, there bool) {
	if c.counts() {
		if sum, ok := c.sum(); ok {
			return shown(c.Kind, sum), true
		}
	}
	if union := c.union(); union != nil {
		return union, true
	}
	return c.winner().Value, len(c.Versions) > 0
}

// sparseBytes is up to which size a union is sparse. It can't be a setting: regions have their own.
const sparseBytes = 3000

// union returns that of several versions if all are HyperLogLogs, else nil.
func (c *Cell) union() []byte {
	if len(c.Versions) < 2 || c.Kind != keyspace.KindString || slices.ContainsFunc(c.Versions, func(v Version) bool { return !hyperloglog.Valid(v.Value) }) {
		return nil
	}
	var all [hyperloglog.Registers]byte
	for _, v := range c.Versions {
		if hyperloglog.Merge(&all, v.Value) != nil {
			return nil
		}
	}
	union, _ := hyperloglog.RaiseAll(hyperloglog.New(), &all, sparseBytes) // a new one isn't corrupt
	return union
}

// Lost returns the values that commands have written, and that aren't shown because of a later one.
func (c *Cell) Lost() (lost []Version) {
	if len(c.Versions) < 2 || c.union() != nil {
		return nil
	}
	winner := c.winner()
	for _, v := range c.Versions {
		if v.At == v.Made && !bytes.Equal(v.Value, winner.Value) {
			lost = append(lost, v)
		}
	}
	return lost
}

// Clear takes away all that is there, for a life.
func (c *Cell) Clear(by stamp.Life) {
	c.Versions, c.Times = nil, nil
	c.Shares = slices.DeleteFunc(c.Shares, func(s Share) bool { return s.At.Life() == by || planted.On(planted.TakenShareForgotten) })
	for i := range c.Shares {
		s := &c.Shares[i]
		s.Gone, s.Taken = s.At, s.Sum
	}
}

// Put replaces all that is there.
func (c *Cell) Put(at stamp.Stamp, value []byte) {
	c.Clear(at.Life())
	c.Versions = []Version{{Stamps{at, at}, value}}
}

// Renew writes the value again, as old as it is, so that a deletion which hasn't seen that leaves it. Sums aren't written: both of two regions would.
func (c *Cell) Renew(at stamp.Stamp) {
	value, there := c.Value()
	switch winner := c.winner(); {
	case there && (planted.On(planted.ExpireWritesSums) && c.counts() || planted.On(planted.ExpireMakesValuesNew)):
		c.Put(at, value)
	case len(c.Versions) > 0 && c.counts():
		c.Versions = []Version{{Stamps{at, winner.Made}, winner.Value}}
	case there && !c.counts():
		c.Versions = []Version{{Stamps{at, winner.Made}, value}}
	}
}

// Count adds what it takes for the cell to show a number. Where no sum can, as with infinities, it is Put.
func (c *Cell) Count(at stamp.Stamp, number []byte) {
	before, ok := c.sum()
	if !ok || !isNumber(string(number)) {
		c.Put(at, number)
		return
	}
	i, has := slices.BinarySearchFunc(c.Shares, at.Life(), func(s Share, l stamp.Life) int { return cmp.Compare(s.At.Life(), l) })
	if !has {
		c.Shares = slices.Insert(c.Shares, i, Share{From: at})
	}
	s := &c.Shares[i]
	s.At, s.Sum = at, plus(s.Sum, minus(string(number), before))
	if value, _ := c.Value(); !bytes.Equal(value, number) {
		c.Put(at, number)
	}
}

// sum returns the exact number that the cell has; false: its value is none.
func (c *Cell) sum() (sum string, ok bool) {
	if sum = string(c.winner().Value); len(c.Versions) > 0 && !isNumber(sum) {
		return "", false
	}
	for _, s := range c.Shares {
		sum = plus(sum, minus(s.Sum, s.Taken))
	}
	return sum, true
}

// Key is a key, or some cells of it.
type Key struct {
	Times Times
	Cells []Cell // in the order of Compare
}

// Shown returns the type that clients see: that of the latest write. False: nothing is there. mixed says that there are values of another one, too.
func (k *Key) Shown() (kind keyspace.Kind, there, mixed bool) {
	var latest stamp.Stamp
	for i := range k.Cells {
		c := &k.Cells[i]
		at := c.Latest()
		if at == 0 {
			continue
		}
		if mixed = mixed || there && c.Kind != kind; at >= latest {
			kind, latest, there = c.Kind, at, true
		}
	}
	return kind, there, mixed
}
