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
)

// Stamps are the two timestamps of a value.
type Stamps struct {
	At   stamp.Stamp // Identifies the version. A region that has seen it can replace or delete it.
	Made stamp.Stamp // When the value was first written. Earlier than At if EXPIRE has renewed it.
}

// Version is the value that one write stored in an element.
type Version struct {
	Stamps
	// Value is ScoreText for a sorted set member, the length-prefixed fields and values for a
	// stream entry, and empty for a set member.
	Value []byte
}

// Share is one incarnation's contribution to a counter. Its current amount is Sum minus Taken, both
// of which are exact decimal numbers.
type Share struct {
	From, At stamp.Stamp // The first and the last increment.
	Sum      string
	Gone     stamp.Stamp // The last increment that a reset has cancelled.
	Taken    string      // The value of Sum at Gone.
}

// Spent reports whether resets have cancelled all increments. A spent share is kept until its owner
// learns of the reset, because the owner would otherwise continue from its old sum.
func (s Share) Spent() bool { return s.Gone == s.At }

// Never is the deadline of a write that explicitly removed the expiry, such as PERSIST.
const Never = math.MaxInt64

// Time is the deadline that one write set for a key or hash field.
type Time struct {
	At    stamp.Stamp
	Until int64 // Unix ms
}

// Times holds the deadlines of concurrent writes, sorted by timestamp.
type Times []Time

// Longest returns the latest deadline, which wins, or the zero value if there is none.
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

// Cell is a CRDT element: a whole string or object (with an empty name), a hash field, a member of
// a set or sorted set, a list element (named by its position, see Place), or a part of a stream.
type Cell struct {
	Kind     keyspace.Kind
	Name     []byte
	Versions []Version // Sorted by timestamp.
	Shares   []Share   // Sorted by incarnation.
	Times    Times     // Only for hash fields.
}

// Compare orders the elements of a key by type and name.
func Compare(a, b Cell) int {
	return cmp.Or(cmp.Compare(a.Kind, b.Kind), bytes.Compare(a.Name, b.Name))
}

// Empty reports whether the element has no state to store.
func (c *Cell) Empty() bool { return len(c.Versions)+len(c.Shares)+len(c.Times) == 0 }

// Latest returns the timestamp of the last write that still contributes to the element, or 0.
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

func (c *Cell) hasIncrements() bool {
	return slices.ContainsFunc(c.Shares, func(s Share) bool { return !s.Spent() })
}

// Value returns the value that clients see, and whether there is one. Increments are hidden while
// the winning version is not a number.
func (c *Cell) Value() (value []byte, there bool) {
	if c.hasIncrements() {
		if sum, ok := c.sum(); ok {
			return formatSum(c.Kind, sum), true
		}
	}
	if union := c.union(); union != nil {
		return union, true
	}
	return c.winner().Value, len(c.Versions) > 0
}

// sparseBytes is the size up to which a HyperLogLog union uses the sparse encoding. It is not
// configurable, because regions with different settings would diverge.
const sparseBytes = 3000

// union returns the union of concurrent versions if all are HyperLogLogs, and nil otherwise.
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
	union, _ := hyperloglog.RaiseAll(hyperloglog.New(), &all, sparseBytes) // Fails only for a corrupt input.
	return union
}

// Lost returns the concurrent versions whose value differs from the winner's, except for those that
// Renew wrote.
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

// Clear deletes the element on behalf of incarnation by. The counter shares of other incarnations
// remain, marked as spent.
func (c *Cell) Clear(by stamp.Life) {
	c.Versions, c.Times = nil, nil
	c.Shares = slices.DeleteFunc(c.Shares, func(s Share) bool { return s.At.Life() == by })
	for i := range c.Shares {
		s := &c.Shares[i]
		s.Gone, s.Taken = s.At, s.Sum
	}
}

// Put overwrites the element with value.
func (c *Cell) Put(at stamp.Stamp, value []byte) {
	c.Clear(at.Life())
	c.Versions = []Version{{Stamps{at, at}, value}}
}

// Renew rewrites the value so that it survives a concurrent deletion. It keeps the Made timestamp,
// and thus its rank among concurrent writes. Increments are not folded into the value, because two
// regions could do so at once.
func (c *Cell) Renew(at stamp.Stamp) {
	value, there := c.Value()
	switch winner := c.winner(); {
	case len(c.Versions) > 0 && c.hasIncrements():
		c.Versions = []Version{{Stamps{at, winner.Made}, winner.Value}}
	case there && !c.hasIncrements():
		c.Versions = []Version{{Stamps{at, winner.Made}, value}}
	}
}

// Count records the increment that makes the element's value equal to number. If no increment can,
// as with infinities, it falls back to Put.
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

// sum returns the winning value plus all increments, or false if that value is not a number.
func (c *Cell) sum() (sum string, ok bool) {
	if sum = string(c.winner().Value); len(c.Versions) > 0 && !isNumber(sum) {
		return "", false
	}
	for _, s := range c.Shares {
		sum = plus(sum, minus(s.Sum, s.Taken))
	}
	return sum, true
}

// Key is the CRDT state of a key, with all or some of its elements.
type Key struct {
	Times Times
	Cells []Cell // Sorted by Compare.
}

// Shown returns the type that clients see, which is that of the latest write. there reports whether
// the key has any value, and mixed whether it also has values of another type.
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
