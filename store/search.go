package store

import (
	"cmp"
	"context"
	"errors"
	"runtime"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/search"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/retry"
)

// Search runs queries such as FT.SEARCH on a shard's secondary indexes, and builds and cleans up
// those indexes in the background. Each replica derives their contents from its keys. A query is
// linearizable, so it first waits until the index reflects all acknowledged writes.
//
// Queries and background work hold the shard's lock for one time slice at most. After its first
// slice, such work also needs one of the process's turns. There are fewer turns than processors,
// because Go polls the network only every 10 ms while all processors are busy, which would delay
// every other command.
type Search struct {
	state   *shardState
	primary proposer
	confirm func(context.Context) error
	account func(*fsm.Machine) // Notes a change in memory usage.
	log     hclog.Logger
	wake    chan struct{}
	graphs  graphs
}

const timeSlice = 500 * time.Microsecond

var searchTurns = make(chan struct{}, max(1, runtime.GOMAXPROCS(0)-1))

// takeTurn returns false if stop is closed first. Otherwise, giveTurn must follow.
func takeTurn(stop <-chan struct{}) bool {
	select {
	case searchTurns <- struct{}{}:
		return true
	case <-stop:
		return false
	}
}

// queriesLackMemory reports whether running queries must fail. A node that refuses writes for lack
// of memory can still answer small ones.
func queriesLackMemory() bool { return headroom.Low(0) && headroom.Spare(0) < 0 }

func giveTurn() {
	<-searchTurns
	runtime.Gosched()
}

var (
	// ErrOtherIndex means that the shard lacks an index, or has another definition of it.
	ErrOtherIndex = errors.New("the shards do not agree on the definition of the index yet")
	// ErrIndexBuilding means that the index does not have all keys yet.
	ErrIndexBuilding = errors.New("the index is still being built: FT.INFO shows the progress")
	// ErrKeysLocked means that a query has waited for a key lock in vain. It crosses the network as text.
	ErrKeysLocked = errors.New("a cross-shard transaction has not finished")

	errExpiring  = errors.New("expired hash fields are still being removed from the index")
	errTimeAhead = errors.New("keys have expired, and the time is not committed yet")
)

// A QueryError is caused by the query or the index, so another attempt would fail too.
type QueryError struct{ error }

// IndexRef identifies an index and its expected definition.
type IndexRef struct {
	DB          int
	Name        string // It may be an alias.
	Fingerprint uint64
}

func (s *Search) findLocked(ref IndexRef) (*search.Index, error) {
	switch x := s.state.machine.Search().Find(ref.DB, ref.Name); {
	case s.state.unusable != nil || s.state.copying() != nil:
		return nil, cmp.Or(s.state.unusable, ErrLoading)
	case x == nil || x.Fingerprint != ref.Fingerprint:
		return nil, ErrOtherIndex
	case x.Err() != nil:
		return nil, QueryError{x.Err()}
	default:
		return x, nil
	}
}

// Find returns an index, of which the caller may use only the exported fields.
func (s *Search) Find(ref IndexRef) (x *search.Index, err error) {
	s.state.View(func(*fsm.Machine) { x, err = s.findLocked(ref) })
	return x, err
}

// An IndexRead is one linearizable use of an index.
type IndexRead struct {
	IndexRef
	Wait time.Duration // For the index to become readable.
	// Incomplete lets Run proceed after that time, even if the index is still being built.
	Incomplete bool
	// Suffices, if set, reports whether an index that is being built has all that Run needs.
	Suffices func(*search.Index) bool
	Run      func(*search.Reader)
}

// Read runs on the primary, and returns the slots that it has covered. Nil means all of them.
func (s *Search) Read(ctx context.Context, read IndexRead) (served *fsm.SlotSet, err error) {
	failure := s.whenReadable(ctx, read.Wait, func(m *fsm.Machine, at readAttempt) (obstacle error) {
		var x *search.Index
		if x, err = s.findLocked(read.IndexRef); err != nil {
			return nil
		}
		stalled := x.Stalled()
		incomplete := (at.late || stalled != nil) && read.Incomplete || read.Suffices != nil && read.Suffices(x)
		if stalled != nil && !incomplete {
			err = QueryError{stalled}
			return nil
		}
		if obstacle = readObstacle(m, x, at.now, at.arrival, incomplete); obstacle == nil {
			served, _ = m.Owned()
			err = s.runLocked(ctx, x, read.Run)
		}
		return obstacle
	})
	return served, cmp.Or(failure, err)
}

// A readAttempt is one try of a query.
type readAttempt struct {
	now     int64  // The time at which the query arrived.
	arrival uint64 // The log index at that time.
	late    bool   // The query cannot wait any longer.
}

// whenReadable confirms the leadership, and calls try under the read lock until it returns no obstacle.
func (s *Search) whenReadable(ctx context.Context, wait time.Duration, try func(*fsm.Machine, readAttempt) error) error {
	if err := s.confirm(ctx); err != nil {
		return err
	}
	at, deadline := readAttempt{now: s.state.now()}, time.Now().Add(wait)
	for b := (retry.Backoff{Min: 100 * time.Microsecond, Max: 10 * time.Millisecond, Factor: 2}); ; {
		var obstacle error
		at.late = time.Now().After(deadline)
		s.state.View(func(m *fsm.Machine) {
			at.arrival = cmp.Or(at.arrival, m.Index())
			obstacle = try(m, at)
		})
		switch {
		case errors.Is(obstacle, errTimeAhead) && ctx.Err() == nil: // See Group.commitFirst.
			if err := s.primary.propose(&fsm.Unit{}); err != nil {
				return err
			}
		case obstacle == nil || at.late || !b.Sleep(ctx):
			return obstacle
		}
	}
}

// readObstacle returns what a query must wait for. It arrived at the given time and log index. A
// transaction that held key locks then may be acknowledged already. Later locks could starve the query,
// and do not matter.
//
// The index must also be free of what had expired when the query arrived. Expiry follows the
// log's time, so if that is behind (errTimeAhead), the caller commits an empty entry to advance it.
// Hiding keys by the local clock would let a later primary with a slower clock show them again.
func readObstacle(m *fsm.Machine, x *search.Index, now int64, arrival uint64, incomplete bool) error {
	switch {
	case !x.Built() && !incomplete:
		return ErrIndexBuilding
	case m.KeyLoans.HiddenUntil(arrival):
		return ErrKeysLocked
	case x.NextExpiry() <= m.Now():
		return errExpiring
	case x.NextExpiry() <= now:
		return errTimeAhead
	}
	return nil
}

// runLocked needs the read lock, and releases it between time slices.
func (s *Search) runLocked(ctx context.Context, x *search.Index, run func(*search.Reader)) error {
	start, hasTurn, paused := time.Now(), false, false
	var interruption error
	reader := s.state.machine.Search().Open(x, func() error {
		if time.Since(start) < timeSlice {
			return nil
		}
		s.state.withoutReadLock(func() {
			if hasTurn {
				giveTurn()
			}
			if hasTurn = takeTurn(ctx.Done()); queriesLackMemory() {
				interruption = ErrNoMemory
			}
		})
		start, paused, interruption = time.Now(), true, cmp.Or(interruption, ctx.Err(), s.state.unusable)
		return interruption
	})
	err := reader.Use(run)
	if hasTurn {
		<-searchTurns
	}
	if paused {
		wakeUp(s.wake) // Old versions of documents may now be unused.
	}
	if err == nil || interruption != nil || errors.Is(err, search.ErrReplaced) {
		return err
	}
	return QueryError{err}
}

// Building reports whether an index does not have all keys yet.
func (s *Search) Building() bool {
	return s.state.usable(func(m *fsm.Machine) bool {
		return slices.ContainsFunc(m.Search().All(), func(x *search.Index) bool { return !x.Built() && x.Err() == nil && x.Stalled() == nil })
	})
}

// applied updates the indexes after the state has changed. The caller holds the shard's lock.
func (s *Search) applied(m *fsm.Machine) {
	if indexes := m.Search(); indexes.Exhausted == nil {
		indexes.Freed, indexes.Exhausted = s.freed, func() bool {
			// Report the shard's size first. It includes the links of new vectors, which the
			// process has not allocated yet.
			s.account(m)
			return headroom.Exhausted()
		}
	}
	if !m.Search().Update() {
		return
	}
	if m.Search().HasWork() {
		wakeUp(s.wake)
	}
	s.graphs.note(m)
}

func (s *Search) freed(why error) {
	s.log.Error("freed a search index because the process is out of memory", "error", why)
	wakeUp(s.wake)
}

// maintain builds and cleans up the indexes, until stop is closed. While an index is freed or its
// build is stalled for lack of memory, it periodically checks whether there is enough to try again.
// Each such attempt lengthens the pause before the next check.
func (s *Search) maintain(stop <-chan struct{}) {
	const shortestPause, longestPause = time.Second, time.Minute
	var again <-chan time.Time
	for pause := shortestPause; ; {
		hasWork := func(m *fsm.Machine) bool { return m.Search().HasWork() }
		for p := newPacer(s.state.clients, awaitedWork); s.state.usable(hasWork) && takeTurn(stop); p.rest() {
			s.state.exclusively(func(m *fsm.Machine) {
				start := time.Now()
				m.Search().Work(func() bool { return time.Since(start) < timeSlice })
				s.account(m)
				s.graphs.note(m)
			})
			giveTurn()
		}
		if !s.state.usable(func(m *fsm.Machine) bool { return m.Search().LacksMemory() }) {
			again, pause = nil, shortestPause
		} else if again == nil {
			again = time.After(pause)
		}
		select {
		case <-again:
			again = nil
			s.state.exclusively(func(m *fsm.Machine) {
				if m.Search().Rebuild(headroom.Growth()) {
					s.log.Info("rebuilding a search index because memory is available")
					pause = min(4*pause, longestPause)
				}
			})
		case <-s.wake:
		case <-stop:
			return
		}
	}
}
