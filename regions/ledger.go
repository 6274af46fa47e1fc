package regions

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/regions/roster"
)

// The roster is in the state of the first group. The slot map would be the other place, but a server of one node has none; and it belongs to the data, with
// which it has to be recovered.

// state is the roster of this region at an epoch. It never changes.
type state struct {
	roster.Region
	standing fsm.Standing
	heard    time.Time // at this node
}

// has reports whether the database has regions. s may be nil.
func (s *state) has() bool { return s != nil && s.ID != 0 }

func (s *state) epoch() uint64 {
	if s == nil {
		return 0
	}
	return s.standing.Epoch
}

// ledger reads and changes the roster. Safe for concurrent use.
type ledger struct {
	server  Server
	log     hclog.Logger
	known   atomic.Pointer[state]
	changed chan struct{} // for the loop
}

func newLedger(server Server, log hclog.Logger) *ledger {
	return &ledger{server: server, log: log, changed: make(chan struct{}, 1)}
}

// now returns the newest that this node has heard of, without waiting; nil: there never were regions.
func (l *ledger) now() *state {
	s := l.known.Load()
	if g := l.server.First(); g != nil {
		if stored := g.Region.Now(); stored.At() > s.epoch() && stored.Roster != "" {
			s, _ = l.note(stored) // what can't be read leaves what was known: groups refuse writes by their own standing
		}
	}
	return s
}

// note takes what the first group had at some time, and returns the newest.
func (l *ledger) note(stored *fsm.RegionState) (*state, error) {
	known := l.known.Load()
	if stored.At() <= known.epoch() {
		return known, nil
	}
	s := &state{standing: stored.Standing, heard: time.Now()}
	if err := json.Unmarshal([]byte(stored.Roster), &s.Region); err != nil {
		return known, fmt.Errorf("read the list of regions: %w", err)
	}
	if !l.known.CompareAndSwap(known, s) {
		return l.note(stored)
	}
	if before, now := describe(known), describe(s); before != now {
		l.log.Info("region membership changed", "now", now)
	}
	l.nudge()
	return s, nil
}

// nudge has the loop look soon.
func (l *ledger) nudge() {
	select {
	case l.changed <- struct{}{}:
	default:
	}
}

// fresh returns one that has all changes so far.
func (l *ledger) fresh() (*state, error) {
	text, err := runOne(l.server, fsm.ReadRoster())
	if err != nil {
		return nil, err
	}
	stored, err := fsm.ParseRegionState(string(text))
	if err != nil {
		return nil, err
	}
	return l.note(stored)
}

// refreshIfBlind asks for the roster if this node has no replica that would hear of it, and there may be one.
func (l *ledger) refreshIfBlind(mayHave bool) {
	if mayHave && l.server.First() == nil {
		_, _ = l.fresh() // the loop comes again
	}
}

var errNoRegions = errors.New("this database has no regions: use REGIONS CREATE to make it the first region, or REGIONS JOIN to add it to others")

// change has the roster of a database with regions edited. edit may be called again, with a newer one.
func (l *ledger) change(edit func(*roster.Region) error) (*state, error) {
	return l.replace(func(r *roster.Region) error {
		if r.ID == 0 {
			return errNoRegions
		}
		return edit(r)
	})
}

// changeTries is how often others may be faster.
const changeTries = 20

// replace is change for any database.
func (l *ledger) replace(edit func(*roster.Region) error) (*state, error) {
	for range changeTries {
		s, err := l.fresh()
		if err != nil {
			return nil, err
		}
		var before roster.Region
		if s != nil {
			before = s.Region
		}
		next := before.Clone()
		if err := edit(&next); err != nil || reflect.DeepEqual(before, next) {
			return s, err
		}
		next.NoteGone(&before)
		text, err := json.Marshal(next)
		if err != nil {
			return nil, err
		}
		stored := &fsm.RegionState{Standing: standingOf(&next, s), Roster: string(text)}
		made, err := runOne(l.server, fsm.SetRoster(s.epoch(), stored))
		if err != nil {
			return nil, err
		}
		if string(made) == "1" {
			return l.note(stored)
		}
	}
	return nil, errors.New("cannot change the regions: this server is a replica of another server, or the regions keep being changed concurrently")
}

// standingOf returns what groups have to know of the roster that follows another.
func standingOf(r *roster.Region, before *state) fsm.Standing {
	s := fsm.Standing{Epoch: before.epoch() + 1}
	if r.ID == 0 {
		return s
	}
	s.Since, s.View, s.Life, s.Writes = s.Epoch, r.View(), r.Life, r.Takes()
	if r.Merges {
		s.Homes = homesOf(r)
	}
	if before.has() && before.Database == r.Database && before.ID == r.ID {
		s.Since = before.standing.Since
	}
	if r.First {
		s.Base = stamp.First(r.ID)
	}
	if r.Out { // nobody goes by that
		s.View = ^s.View | 1
	}
	return s
}

func homesOf(r *roster.Region) *fsm.Homes {
	writer := func(all, here bool) fsm.Writer {
		switch {
		case all:
			return fsm.Everybody
		case here:
			return fsm.ThisRegion
		}
		return fsm.OtherRegion
	}
	homes := &fsm.Homes{Rest: writer(r.All, r.Writes()), Steward: r.Writes()}
	for _, h := range r.Homes {
		homes.Patterns = append(homes.Patterns, fsm.KeyHome{Pattern: h.Pattern, Writer: writer(h.Region == 0, h.Region == r.ID && h.Ready)})
	}
	if r.IsHome() {
		homes.Inherits = r.Inherited
	}
	return homes
}
