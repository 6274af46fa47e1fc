package queries

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/nodeerr"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/shardrpc"
	"github.com/quorate/quorate/store"
)

// Each shard indexes only its own keys, so the client's node sends a search query to the primaries
// of all shards. It repeats this round until the answers cover each slot exactly once, and use the
// same index definition. Otherwise, a slot migration, a failover or an outdated definition could
// make the result miss or duplicate keys.

const (
	// longestTimeout applies to TIMEOUT 0, because a shard on another node does not learn that the
	// client has left.
	longestTimeout = 10 * time.Minute
	// These limit how long a shard waits for its index to become readable before it reports the
	// cause. If the cause is a cross-shard transaction's key lock, the next attempt uses
	// longestWait. Many short attempts might never succeed, because each also waits for the locks
	// that were taken since.
	shortestWait, longestWait = 200 * time.Millisecond, 30 * time.Second
)

// A transient error may go away on another attempt.
type transient struct{ error }

func (t transient) Unwrap() error { return t.error }

var (
	errMigrating = transient{errors.New("slots are migrating")}
	errTimeout   = errors.New("Timeout limit was reached")
)

func backoff() retry.Backoff {
	return retry.Backoff{Min: time.Millisecond, Max: 50 * time.Millisecond, Factor: 2}
}

// An attempt is one try of a command with one definition.
type attempt struct {
	*Index
	question
	q      *Queries
	shards []uint32
	wait   time.Duration
}

// ask returns the bodies of all shards' answers to the question.
func (a *attempt) ask(ctx context.Context) ([][]byte, error) {
	deadline, _ := ctx.Deadline()
	left := time.Until(deadline)
	// A shard must stop waiting for its index before the deadline, so that its report of the cause
	// arrives in time.
	a.waitMs = int(max(min(max(a.wait, shortestWait), left-min(left/2, shortestWait)), 0).Milliseconds())
	return a.q.askAll(ctx, a.shards, core.SvcQuery, a.append)
}

// askAll returns the bodies of the shards' answers, and an error unless they cover each slot once.
func (q *Queries) askAll(ctx context.Context, shards []uint32, service byte, appendRequest func([]byte) []byte) ([][]byte, error) {
	answers, errs := make([][]byte, len(shards)), make([]error, len(shards))
	shardrpc.Each(len(shards), func(i int) {
		body := appendRequest(wire.AppendNumbers(nil, uint64(shards[i])))
		answers[i], errs[i] = q.leaders.SendToLeader(ctx, shards[i], service, body)
	})
	var covered coverage
	for i, err := range errs {
		if err != nil {
			errs[i] = transient{fmt.Errorf("shard %d did not answer: %w", shards[i], err)}
		} else if answers[i], errs[i] = covered.read(answers[i]); errors.Is(errs[i], store.ErrOtherIndex) {
			return nil, errs[i] // Any other error may be due to that.
		}
	}
	if !covered.Exact() {
		errs = append(errs, errMigrating)
	}
	return answers, cmp.Or(errs...)
}

// A job is a command that reads an index.
type job struct {
	Target
	question
	// prepare checks the command against a definition, and returns its timeout in milliseconds. If it is
	// nil, that of the settings applies.
	prepare func(*attempt) (int, error)
	run     func(context.Context, *attempt) error
}

// do repeats a job until it succeeds, fails permanently, or runs out of time.
func (q *Queries) do(ctx context.Context, j *job) error {
	err := q.repeat(ctx, j)
	if q.Total.Add(1); err != nil {
		q.Failed.Add(1)
	}
	if errors.Is(err, errTimeout) {
		q.TimedOut.Add(1)
	}
	return err
}

// repeat is do without the statistics. It starts with the cached definitions. If they cause an
// error, or a shard has another definition, it reads the current ones from the catalog and tries
// again. If a shard disagrees even with those (fresh), the shard's copy may be behind, so the
// catalog is sent to all shards.
func (q *Queries) repeat(ctx context.Context, j *job) error {
	known, fresh, start := q.known.Load(), false, time.Now()
	var cause error // Why the previous attempt has failed.
	for b := backoff(); ; {
		a, timeout, err := q.prepare(j, known)
		if err != nil && fresh {
			return err
		}
		outdated := err != nil
		if !outdated {
			if cause != nil && strings.HasSuffix(cause.Error(), store.ErrKeysLocked.Error()) {
				a.wait = longestWait
			}
			err = runUntil(ctx, start.Add(timeout), j, a)
			switch _, again := errors.AsType[transient](err); {
			case !again:
				return err
			case time.Since(start) >= timeout || ctx.Err() != nil:
				if core.MatchesAny(err, core.NoLeaderErrors...) || core.MatchesAny(err, nodeerr.ErrNoGroupLeader, nodeerr.ErrNotGroupLeader) {
					cause = err
				}
				return outOfTime(cause, timeout)
			case j.Isolated && errors.Is(err, store.ErrIndexBuilding), q.n.Stopping():
				// An isolated query has paused all writes for its transaction (MULTI), so it must
				// not wait for an index to be built.
				return outOfTime(err, timeout)
			}
			if outdated = errors.Is(err, store.ErrOtherIndex); outdated && fresh {
				q.catalog.Spread(ctx)
			}
			if !outdated || fresh {
				cause = err
				b.Sleep(ctx)
			}
		}
		if outdated {
			if known, err = q.refresh(ctx); err != nil {
				return err
			}
			fresh = true
		}
	}
}

func outOfTime(cause error, timeout time.Duration) error {
	if cause != nil {
		return fmt.Errorf("TRYAGAIN the query cannot see all data now: %w", cause)
	}
	return fmt.Errorf("%w: not all shards answered within %d ms. Unless a node has just failed, narrow the query or raise its TIMEOUT", errTimeout, timeout.Milliseconds())
}

func (q *Queries) prepare(j *job, known *definitions) (a *attempt, timeout time.Duration, err error) {
	a = &attempt{question: j.question, q: q}
	if a.Index, err = j.in(known); err != nil {
		return nil, 0, err
	}
	a.IndexRef = store.IndexRef{DB: j.Target.DB, Name: j.Target.Name, Fingerprint: a.fingerprint}
	ms := j.settings.TimeoutMs
	if a.shards, err = q.shards(); err == nil && j.prepare != nil {
		ms, err = j.prepare(a)
	}
	return a, min(cmp.Or(time.Duration(ms)*time.Millisecond, longestTimeout), longestTimeout), err
}

func runUntil(ctx context.Context, deadline time.Time, j *job, a *attempt) error {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	return j.run(ctx, a)
}
