package model

import (
	"fmt"
	"hash/maphash"
	"math/bits"
	"testing"
)

// A model of one consumer group on a stream that all regions write (fsm/converge/groups.go). The group is done with an entry that isn't above its
// last ID and isn't pending. Entries may arrive below the last ID, and are then pending for a consumer of their own: unread. What the group is done
// with spreads by pieces, which name IDs, and by copies, which have the last ID and the pending list.
//
// The group exists everywhere from the start, and no entry is deleted.

const entries, mostAcks = 3, 2

// ids is a set of entries: bit n is the one with the ID n+1.
type ids uint8

func upTo(id int) ids { return 1<<id - 1 }

func (set ids) highest() int { return bits.Len8(uint8(set)) }

func (set ids) lowest() ids { return set & -set }

type groupCase struct {
	name    string
	regions int
	adds    [entries]int // the region that adds each entry
	acks    int          // how many XACK there are
	copies  bool         // regions merge, too
	without []string     // rules, without each of which this case must fail
}

var groupCases = []groupCase{
	{name: "pieces", regions: 2, adds: [entries]int{0, 1, 0}, acks: 1, without: []string{
		"an entry below the last ID is kept as unread", "what an acknowledgement passes is kept as unread", "unread entries are delivered",
		"a piece names what was acknowledged", "a piece names only what was pending"}},
	{name: "copies", regions: 2, adds: [entries]int{0, 1, 0}, acks: 1, copies: true, without: []string{
		"a copy says what its group is done with", "a copy says nothing of entries that its region hadn't seen", "what is pending in a copy isn't done"}},
	{name: "two acknowledgements", regions: 2, adds: [entries]int{0, 1, 0}, acks: 2, copies: true},
	{name: "three regions", regions: 3, adds: [entries]int{0, 1, 0}, acks: 1, copies: true,
		without: []string{"a piece waits for what its region had seen"}},
}

var gc groupCase

// group is the stream and its group in one region.
type group struct {
	seen         [regions]uint8 // how many pieces of each region
	has, passed  ids            // passed: all up to the last ID, whether they are here or not
	read, unread ids            // both are pending
}

type groupPiece struct {
	seen        [regions]uint8
	added, done ids
}

type groupState struct {
	at     [regions]group
	pieces [regions][entries + mostAcks]groupPiece
	acks   uint8

	// Notes for the checks: entries that a consumer has got in some region, and that XACK has counted in its reply.
	delivered, acked ids
}

func (d *group) done() ids { return d.passed &^ (d.read | d.unread) }

// deliver is XREADGROUP COUNT 1. It returns the entry, if there is one.
func (d *group) deliver() ids {
	id := (d.has &^ d.passed).lowest()
	if d.unread != 0 && rule("unread entries are delivered") {
		id = d.unread.lowest()
	}
	d.passed, d.read, d.unread = d.passed|upTo(id.highest()), d.read|id, d.unread&^id
	return id
}

// insert adds entries of another region.
func (d *group) insert(some ids) {
	if rule("an entry below the last ID is kept as unread") {
		d.unread |= some &^ d.has & d.passed
	}
	d.has |= some
}

// acknowledge has the group be done with entries that it is done with in another region.
func (d *group) acknowledge(some ids) {
	some &= upTo(d.has.highest())
	passed := upTo(some.highest()) &^ d.passed
	if rule("what an acknowledgement passes is kept as unread") {
		d.unread |= passed & d.has
	}
	d.passed, d.read, d.unread = d.passed|passed, d.read&^some, d.unread&^some
}

func (d *group) covers(seen [regions]uint8) bool {
	for r, n := range seen {
		if d.seen[r] < n {
			return false
		}
	}
	return true
}

// merge takes in a copy.
func (d *group) merge(o group) {
	done := o.passed
	if rule("what is pending in a copy isn't done") {
		done = o.done()
	}
	if rule("a copy says nothing of entries that its region hadn't seen") {
		done &= o.has
	}
	if d.insert(o.has); rule("a copy says what its group is done with") {
		d.acknowledge(done)
	}
	for r, n := range o.seen {
		d.seen[r] = max(d.seen[r], n)
	}
}

// publish makes the next piece of region q.
func (s *groupState) publish(q int, added, done ids) {
	d := &s.at[q]
	s.pieces[q][d.seen[q]] = groupPiece{d.seen, added, done}
	d.seen[q]++
}

// ack is XACK in region q, where at least one of the entries is pending: else it writes nothing.
//
// A consumer may have got the others in another region. If they haven't arrived here, the group looks as if it were done with those below its last
// ID. Named in the piece, they would be done elsewhere, and unread here when they come.
func (s *groupState) ack(q int, given ids) {
	d := &s.at[q]
	named := given & (d.read | d.unread)
	d.read, d.unread, s.acked, s.acks = d.read&^given, d.unread&^given, s.acked|named, s.acks+1
	if !rule("a piece names only what was pending") {
		named = given & d.done()
	}
	if !rule("a piece names what was acknowledged") {
		named = 0
	}
	s.publish(q, 0, named)
}

func (s *groupState) next(emit func(text string, a, b, c int, n *groupState)) {
	if s.wrong() != "" {
		return
	}
	n := new(groupState)
	step := func(text string, a, b, c int, do func()) {
		*n = *s
		if do(); *n != *s {
			emit(text, a, b, c, n)
		}
	}
	for q, d := range s.at[:gc.regions] {
		own := &n.at[q]
		for i, by := range gc.adds {
			if id := ids(1) << i; by == q && id > d.has { // XADD takes only IDs above all that are there
				step("region %[1]d adds entry %[2]d", q, i+1, 0, func() { own.has |= id; n.publish(q, id, 0) })
			}
		}
		step("region %[1]d delivers its next entry", q, 0, 0, func() { n.delivered |= own.deliver() })
		for given := s.delivered; given != 0 && int(s.acks) < gc.acks; given = (given - 1) & s.delivered {
			if given&(d.read|d.unread) != 0 {
				step("region %[1]d runs XACK for entries %03[2]b", q, int(given), 0, func() { n.ack(q, given) })
			}
		}
		for r, o := range s.at[:gc.regions] {
			if at := d.seen[r]; at < o.seen[r] && (d.covers(s.pieces[r][at].seen) || !rule("a piece waits for what its region had seen")) {
				step("region %[1]d takes piece %[3]d of region %[2]d", q, r, int(at), func() {
					own.insert(s.pieces[r][at].added)
					own.acknowledge(s.pieces[r][at].done)
					own.seen[r]++
				})
			}
			if gc.copies && !d.covers(o.seen) {
				step("region %[1]d merges a copy of region %[2]d", q, r, 0, func() { own.merge(o) })
			}
		}
	}
}

func (s *groupState) hash() uint64 { return maphash.Comparable(seed, *s) }

// wrong looks at each region as a consumer does: what is pending when it has read on to the end. It is asked in each state.
func (s *groupState) wrong() string {
	arrived := true
	for _, d := range s.at[:gc.regions] {
		arrived = arrived && d.seen == s.at[0].seen
	}
	for q, d := range s.at[:gc.regions] {
		for d.deliver() != 0 {
		}
		if lost := d.has &^ d.read &^ s.acked; lost != 0 {
			return fmt.Sprintf("region %d never delivers entries %03b, for which no XACK has counted", q, lost)
		}
		if again := d.read & s.acked; again != 0 && arrived {
			return fmt.Sprintf("all has arrived, and region %d isn't done with entries %03b, which were acknowledged", q, again)
		}
	}
	return ""
}

func TestGroups(t *testing.T) {
	for _, gc = range groupCases {
		t.Run(gc.name, func(t *testing.T) { holds(t, groupState{}, gc.without) })
	}
}
