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

// A transaction with queries must see all shards at one moment, so it takes the lock on all keys in
// shared mode (store/all_keys_lock.go). That pauses clients' writes. Reads continue, which lets the
// transaction's own commands take their usual paths.
//
// Shards are paused in ascending order, so two transactions cannot deadlock. A pause ends after
// longestPause, or with the primary's term. The transaction's reply counts only if every pause has lasted.

const (
	longestPause = 2 * time.Second
	pauseTimeout = 5 * time.Second // For pausing all shards.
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

// servePause implements core.SvcPauseWrites.
func (q *Queries) servePause(ctx context.Context, from string, body []byte) ([]byte, error) {
	r := wire.Reader{Rest: body}
	shard, holder, begin := r.Number(), r.Number()|1, r.Bool()
	g, err := q.leaders.LedGroup(uint32(shard))
	if err != nil {
		return nil, err
	}
	if !begin {
		if term := g.Serving(); !g.UnlockAllKeys(holder) || g.Confirm() != nil || g.Serving() != term {
			return nil, errPauseEnded
		}
		return nil, nil
	}
	if g.LockAllKeys(ctx, store.AllKeysLock{Holder: holder, Node: from, Shared: true, Lifetime: longestPause}) != nil {
		return nil, errors.New("earlier commands are still running")
	}
	var answer []byte
	g.View(func(m *fsm.Machine) {
		served, _ := m.Owned()
		answer = appendServed(served)
	})
	return answer, nil
}
