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

// The region membership says which regions replicate a database, and which of them may write. It is
// stored in the state machine of the first shard, the one with which a server starts. The slot map
// is not suitable: a single-node server has none, and the membership must be recovered together
// with the data.

// state is an immutable snapshot of the membership as this region knows it, and of the part that
// every shard stores (standing). Each change increments the epoch.
type state struct {
	roster.Region
	standing fsm.Standing
	heard    time.Time // When this node learned of it.
}

// hasRegions reports whether the database has regions. s may be nil.
func (s *state) hasRegions() bool { return s != nil && s.ID != 0 }

// missesRecovery reports whether the server was recovered from a minority of its nodes, and the
// membership does not record that yet.
func (s *state) missesRecovery(server Server) bool {
	recovered, known := server.Recovered()
	return known && recovered != s.Recovered
}

func (s *state) epoch() uint64 {
	if s == nil {
		return 0
	}
	return s.standing.Epoch
}

// A membershipStore reads, caches and changes the membership. Safe for concurrent use.
type membershipStore struct {
	server  Server
	log     hclog.Logger
	known   atomic.Pointer[state]
	changed chan struct{} // Wakes Regions.run.
}

func newMembershipStore(server Server, log hclog.Logger) *membershipStore {
	return &membershipStore{server: server, log: log, changed: make(chan struct{}, 1)}
}

// now returns the newest membership known to this node, without blocking. It returns nil if the
// database is not known to have ever had regions.
func (l *membershipStore) now() *state {
	s := l.known.Load()
	if g := l.server.First(); g != nil {
		if stored := g.Region.Now(); stored.At() > s.epoch() && stored.Roster != "" {
			// After a decoding error, the previous state stays in use. That is safe, because each
			// shard checks writes against its own fsm.Standing.
			s, _ = l.note(stored)
		}
	}
	return s
}

// note caches a state read from the first shard if it is newer, and returns the newest known state.
func (l *membershipStore) note(stored *fsm.RegionState) (*state, error) {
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

// nudge wakes Regions.run.
func (l *membershipStore) nudge() {
	select {
	case l.changed <- struct{}{}:
	default:
	}
}

// fresh reads the membership from the first shard, including all committed changes.
func (l *membershipStore) fresh() (*state, error) {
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

// refreshIfNoReplica polls the membership if the database may have regions, and this node has no
// replica of the first shard from which to learn of changes.
func (l *membershipStore) refreshIfNoReplica(mayHave bool) {
	if mayHave && l.server.First() == nil {
		_, _ = l.fresh() // Regions.run retries.
	}
}

var errNoRegions = errors.New("this database has no regions: use REGIONS CREATE to make it the first region, or REGIONS JOIN to add it to others")

// change edits the membership with a compare-and-swap on its epoch. After a conflict, it calls edit
// again with the newer membership. It fails if the database has no regions.
func (l *membershipStore) change(edit func(*roster.Region) error) (*state, error) {
	return l.replace(func(r *roster.Region) error {
		if r.ID == 0 {
			return errNoRegions
		}
		return edit(r)
	})
}

// changeTries limits the attempts when changes conflict.
const changeTries = 20

// replace is like change, but also works for a database without regions.
func (l *membershipStore) replace(edit func(*roster.Region) error) (*state, error) {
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

// standingOf returns the part of membership r that every shard stores. before is the state that r
// replaces. fsm.Standing documents the fields. The view is a hash of who may write which keys, and
// regions replicate from each other only while their views are equal.
func standingOf(r *roster.Region, before *state) fsm.Standing {
	s := fsm.Standing{Epoch: before.epoch() + 1}
	if r.ID == 0 {
		return s
	}
	s.Since, s.View, s.Life, s.Writes = s.Epoch, r.View(), r.Life, r.Takes()
	if r.Merges {
		s.Homes = homesOf(r)
	}
	// Since changes only when the region joins anew, which voids its slots' version vectors.
	if before.hasRegions() && before.Database == r.Database && before.ID == r.ID {
		s.Since = before.standing.Since
	}
	if r.First { // The data from before there were regions counts as this region's first write.
		s.Base = stamp.First(r.ID)
	}
	if r.Out { // A removed region's view must not match that of the members.
		s.View = ^s.View | 1
	}
	return s
}

// homesOf tells the shards which keys this region may write when several regions write.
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
