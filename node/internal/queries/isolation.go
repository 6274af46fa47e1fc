package queries

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/store"
)

// A transaction with queries must see all shards at one moment, so their primaries hold back clients'
// writes while it runs. Reads continue, which lets the transaction's own commands take their usual paths.
// The holds of package forward stop reads too, and exist only in plain mode with several shards.
//
// Shards are paused in ascending order, so two transactions cannot deadlock. A pause ends after
// longestPause, or with the primary's term. The transaction's reply counts only if every pause has lasted.

const (
	longestPause = 2 * time.Second
	pauseDrain   = 250 * time.Millisecond // For earlier commands and key locks.
	pauseTimeout = 5 * time.Second        // For pausing all shards.
)

var errPauseEnded = fmt.Errorf("TRYAGAIN the transaction's queries took longer than %v, or a primary has changed", longestPause)

// Isolate pauses writes in all shards. end resumes them, and returns an error if one may have run.
func (q *Queries) Isolate(ctx context.Context) (end func() error, err error) {
	if planted.On(planted.QueriesNotIsolated) {
		return func() error { return nil }, nil
	}
	ctx, cancel := context.WithTimeout(ctx, pauseTimeout)
	defer cancel()
	for b := backoff(); ; {
		shards, err := q.shards()
		if err != nil {
			return nil, err
		}
		if end, err = q.pauseAll(ctx, shards); err == nil {
			return end, nil
		}
		if _ = end(); !b.Sleep(ctx) {
			return nil, fmt.Errorf("TRYAGAIN cannot pause writes for the transaction's queries: %w", err)
		}
	}
}

// pauseAll returns a function that must be called even after an error.
func (q *Queries) pauseAll(ctx context.Context, shards []uint32) (end func() error, err error) {
	token, asked := rand.Uint64(), 0
	send := func(ctx context.Context, shard uint32, begin bool) ([]byte, error) {
		body := wire.AppendBool(wire.AppendNumbers(nil, uint64(shard), token), begin)
		return q.leaders.SendToLeader(ctx, shard, core.SvcPauseWrites, body)
	}
	var covered coverage
	for ; asked < len(shards) && err == nil; asked++ {
		var answer []byte
		if answer, err = send(ctx, shards[asked], true); err == nil {
			_, err = covered.read(answer)
		}
	}
	if err == nil && !covered.Exact() {
		err = errMigrating
	}
	return func() error {
		ctx, cancel := context.WithTimeout(context.Background(), longestPause)
		defer cancel()
		errs := make([]error, asked)
		var wg sync.WaitGroup
		for i := range errs {
			wg.Go(func() { _, errs[i] = send(ctx, shards[i], false) }) // Awaited below.
		}
		if wg.Wait(); cmp.Or(errs...) != nil {
			return errPauseEnded
		}
		return nil
	}, err
}

// pauses holds the pauses of the shards that this node leads, by pauseKey.
type pauses struct{ sync.Map }

type pauseKey struct{ shard, token uint64 }

type pause struct {
	g      *store.Group
	term   uint64
	resume func()
}

// servePause implements core.SvcPauseWrites.
func (q *Queries) servePause(ctx context.Context, _ string, body []byte) ([]byte, error) {
	r := wire.Reader{Rest: body}
	key, begin := pauseKey{r.Number(), r.Number()}, r.Bool()
	if !begin {
		p := q.pauses.end(key)
		if p == nil || p.g.Confirm() != nil || p.g.Serving() != p.term {
			return nil, errPauseEnded
		}
		return nil, nil
	}
	g, err := q.leaders.LedGroup(uint32(key.shard))
	if err != nil {
		return nil, err
	}
	p := &pause{g: g, term: g.Serving()}
	if p.resume, err = g.HoldWrites(ctx, pauseDrain); err != nil {
		return nil, errors.New("earlier commands are still running")
	}
	q.pauses.Store(key, p)
	time.AfterFunc(longestPause, func() { q.pauses.end(key) })
	var answer []byte
	g.View(func(m *fsm.Machine) {
		served, _ := m.Owned()
		answer = appendServed(served)
	})
	return answer, nil
}

// end resumes writes, and returns the pause unless it had already ended.
func (ps *pauses) end(key pauseKey) *pause {
	found, _ := ps.LoadAndDelete(key)
	p, ok := found.(*pause)
	if ok {
		p.resume()
	}
	return p
}
