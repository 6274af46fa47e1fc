package queries

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/shardrpc"
	"github.com/quorate/quorate/store"
)

// A search or time series query normally reads each shard at a different moment. A transaction
// (MULTI) with such queries must see all shards at one moment, so it takes the lock on all keys in
// shared mode (store/all_keys_lock.go). That pauses clients' writes. Reads continue, which lets the
// transaction's own commands take their usual paths.
//
// The shard with the lowest number (the "first shard") is paused before the others, so two
// transactions cannot deadlock. A pause ends after longestPause, or with the primary's term. The
// transaction's reply counts only if every pause has lasted until its end.
//
// A paused shard rejects cross-shard writes instead of queueing them, so consecutive pauses could
// starve them. If a shard has rejected one, or may have, the first shard is asked to delay the next
// pause (a "gap").

const (
	longestPause = 2 * time.Second
	pauseTimeout = 5 * time.Second  // For shards that do not answer.
	busyTimeout  = 30 * time.Second // For shards that answer errShardBusy.
)

// errShardBusy crosses the network as text.
var errShardBusy = errors.New("earlier commands are still running")

var errPauseEnded = fmt.Errorf("TRYAGAIN the transaction's queries took longer than %v, or a primary has changed", longestPause)

// Isolate pauses writes in all shards. end resumes them, and returns an error if one may have run.
func (q *Queries) Isolate(ctx context.Context) (end func() error, err error) {
	began := time.Now()
	for b, answered := backoff(), began; ; {
		shards, err := q.shards()
		if err != nil {
			return nil, err
		}
		if end, err = q.pauseAll(ctx, shards); err == nil {
			return end, nil
		}
		if _ = end(); strings.HasSuffix(err.Error(), errShardBusy.Error()) && time.Since(began) < busyTimeout {
			answered = time.Now()
		}
		if time.Since(answered) >= pauseTimeout || !b.Sleep(ctx) {
			return nil, fmt.Errorf("TRYAGAIN cannot pause writes for the transaction's queries: %w", err)
		}
	}
}

// pauseAll makes one attempt to pause all shards. end must be called even after an error. Each
// request has the shard, a random token that identifies this transaction (the holder), and whether
// the pause begins or ends.
func (q *Queries) pauseAll(ctx context.Context, shards []uint32) (end func() error, err error) {
	holder, answers := rand.Uint64(), make([][]byte, len(shards))
	send := func(ctx context.Context, from, to int, begin bool) error {
		ctx, cancel := context.WithTimeout(ctx, pauseTimeout)
		defer cancel()
		errs := make([]error, to-from)
		shardrpc.Each(len(errs), func(i int) {
			body := wire.AppendBool(wire.AppendNumbers(nil, uint64(shards[from+i]), holder), begin)
			answers[from+i], errs[i] = q.leaders.SendToLeader(ctx, shards[from+i], core.SvcPauseWrites, body)
		})
		return cmp.Or(errs...)
	}
	asked := min(1, len(shards))
	if err = send(ctx, 0, asked, true); err == nil {
		began := time.Now()
		if err = send(ctx, asked, len(shards), true); err == nil && time.Since(began) > longestPause/2 {
			err = errShardBusy // Too little of the first shard's pause is left.
		}
		asked = len(shards)
	}
	// Each answer lists the slots that its shard serves. Unless every slot is listed exactly once,
	// slots are migrating, and some may be in a shard that is not paused.
	var covered coverage
	for i := 0; i < asked && err == nil; i++ {
		_, err = covered.read(answers[i])
	}
	if err == nil && !covered.Exact() {
		err = errMigrating
	}
	return func() error {
		ctx, cancel := context.WithTimeout(context.Background(), longestPause)
		defer cancel()
		expired := send(ctx, 0, asked, false) != nil
		if expired || slices.ContainsFunc(answers, func(rejected []byte) bool { return len(rejected) > 0 }) {
			body := wire.AppendBool(wire.AppendNumbers(nil, uint64(shards[0]), wantGap), false)
			_, _ = q.leaders.SendToLeader(ctx, shards[0], core.SvcPauseWrites, body) // A later holder asks again.
		}
		if expired {
			return errPauseEnded
		}
		return nil
	}, err
}

// wantGap is sent in place of the holder's token to request a gap.
const wantGap = 1

// PauseKind classifies a request for peer.Mux.Classify, which limits the concurrent calls of each
// class separately. Transactions wait for each other at the first shard. They must not use up the
// calls that the holder needs to pause the other shards, or to resume any.
func PauseKind(body []byte) byte {
	r := wire.Reader{Rest: body}
	if shard, _, begin := r.Number(), r.Number(), r.Bool(); begin {
		return byte(min(shard, math.MaxUint8))
	}
	return 0
}

// servePause implements core.SvcPauseWrites. At the start of a pause, it returns the slots that the
// shard serves. At the end, it confirms that this node is still the primary, because another one
// could have accepted writes, and returns one byte if a gap is needed.
func (q *Queries) servePause(ctx context.Context, from string, body []byte) ([]byte, error) {
	r := wire.Reader{Rest: body}
	shard, holder, begin := r.Number(), r.Number()|1, r.Bool()
	g, err := q.leaders.LedGroup(uint32(shard))
	if err != nil {
		return nil, err
	}
	if holder == wantGap {
		g.LeaveGap()
		return nil, nil
	}
	if !begin {
		if term := g.Serving(); !g.UnlockAllKeys(holder) || g.Confirm() != nil || g.Serving() != term {
			return nil, errPauseEnded
		}
		if g.TakeRejected() {
			return []byte{1}, nil
		}
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, longestPause)
	defer cancel()
	err = g.LockAllKeys(ctx, store.AllKeysLock{Holder: holder, Node: from, Shared: true, Lifetime: longestPause})
	if errors.Is(err, context.DeadlineExceeded) {
		return nil, errShardBusy
	} else if err != nil {
		return nil, err
	}
	var answer []byte
	g.View(func(m *fsm.Machine) {
		served, _ := m.Owned()
		answer = appendServed(served)
	})
	return answer, nil
}
