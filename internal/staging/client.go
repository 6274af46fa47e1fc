package staging

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file drives an atomic restore, which replaces all of a server's data or none. The client
// first stages the data: it sends each shard its keys, which the shard stores beside the old ones.
// One commit then switches all shards. If a hash slot migrates in between, its keys are staged at
// the wrong shard, so the server replies RESTAGE and the client starts again.

// KeepAliveEvery is the interval of the requests that keep idle shards from discarding their data.
const KeepAliveEvery = 10 * time.Second

// maxAttempts bounds the attempts. A migration starts no new step while data is staged, so only the
// steps that were already running can end one.
const maxAttempts = 50

// Client sends the requests of a restore. Commit and Abort concern the last call of Stage.
type Client interface {
	// Stage begins a restore, and sends each shard its whole stream.
	Stage(ctx context.Context, id uint64) error
	// Commit switches all shards to the staged data.
	Commit(ctx context.Context) error
	// Abort discards the staged data unless it is committed, and returns the shards' states.
	Abort(ctx context.Context) ([]Status, error)
	// Moved reports whether err is a RESTAGE reply.
	Moved(err error) bool
}

// OutcomeUnknown describes a restore that may have been committed.
const OutcomeUnknown = "the outcome is unknown, but the server will have either all of its old data or all of the new"

// Replace stages and commits a restore, and starts again if slots move. It does not wait until the
// data is loaded. After an error, the server has its old data if known is true.
func Replace(ctx context.Context, c Client) (known bool, err error) {
	for attempt := 1; ; attempt++ {
		err = c.Stage(ctx, rand.Uint64()|1)
		staged := err == nil
		if staged {
			if err = c.Commit(ctx); err == nil {
				return true, nil
			}
		}
		delay := time.Duration(attempt) * 50 * time.Millisecond
		again := attempt < maxAttempts && c.Moved(err) && retry.Sleep(ctx, delay)
		if again && !staged {
			continue // The staged data stays, and so keeps the next migration step from starting.
		}
		switch all, unanswered := c.Abort(ctx); {
		case AnyCommitted(all):
			return true, nil
		case staged && unanswered != nil:
			return false, err
		case !again:
			return true, err
		}
	}
}

// AnyCommitted reports whether a restore has been decided. One shard's commit implies the others'.
func AnyCommitted(shards []Status) bool {
	return slices.ContainsFunc(shards, func(st Status) bool { return st.Phase.Committed() })
}

// Owners returns each slot's position in shards.
func Owners(shards []Status) ([]int, error) {
	owners := slices.Repeat([]int{-1}, hashslot.Count)
	for i, st := range shards {
		for _, r := range st.Slots {
			for slot := r[0]; slot <= min(r[1], hashslot.Count-1); slot++ {
				owners[slot] = i
			}
		}
	}
	if slices.Contains(owners, -1) {
		return nil, errors.New("the server's shards do not cover all hash slots")
	}
	return owners, nil
}
