package backup

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
)

// A server may evict a key after it has accepted it, so a restore looks for each key at its end.
// DBSIZE would be cheaper, but it includes the keys of other clients.

// count sets Existing, Expired and Missing in the result, whose Written and Busy must be final.
func (r *restoring) count(ctx context.Context) error {
	d := r.done
	found, expired, err := r.countOnce(ctx)
	if err == nil && found+expired < d.Written+d.Busy {
		// The first probes make a server that is over its limit evict keys that were already counted.
		found, expired, err = r.countOnce(ctx)
	}
	if refusedWith(err, "OOM") {
		r.show.warn("the result counts the keys that the server has accepted, not those that exist: " +
			"the server is full, and the user needs +exists to count them")
		d.Existing = d.Written
		return nil
	} else if err != nil {
		return fmt.Errorf("the data was restored, but its keys cannot be counted: %w", err)
	}
	d.Existing = max(0, found-d.Busy)
	d.Expired = min(expired, d.Written-d.Existing)
	if d.Missing = d.Written - d.Existing - d.Expired; d.Missing > 0 {
		r.show.warn("%d of %d keys are missing after the restore, because the server evicted them or clients deleted them", d.Missing, d.Keys)
	}
	return nil
}

// countOnce returns how many of the source's keys exist, and how many others have expired.
func (r *restoring) countOnce(ctx context.Context) (found, expired int64, err error) {
	r.show.begin("count", r.s.size)
	err = r.top.lookUp(ctx, r.items(ctx), func(it *item, exists bool) {
		if exists {
			found++
		} else if it.expired() {
			expired++
		}
	})
	return found, expired, err
}

// lookUp calls visit, one call at a time, with whether the server has each key. It confirms an
// absence with a probe, which also works for a user without EXISTS, and in a secondary region that
// has not received the key yet.
func (t *topology) lookUp(ctx context.Context, keys itemSource, visit func(it *item, exists bool)) error {
	var mu sync.Mutex
	var denied atomic.Bool // The user may not run EXISTS.
	payload := stringPayload()
	d := &delivery{top: t}
	d.commands = func(it *item) [][][]byte {
		if it.compares = it.compares || denied.Load(); it.compares {
			return [][][]byte{probeCommand(it.key, payload)}
		}
		return [][][]byte{{[]byte("EXISTS"), it.key}}
	}
	d.take = func(_ context.Context, _ *conn, it *item, answers []answer) (bool, error) {
		a := answers[0]
		exists := a.Int > 0 || refusedWith(a.err, "BUSYKEY")
		switch {
		case exists:
		case !it.compares:
			denied.CompareAndSwap(false, a.err != nil)
			it.compares = true
			return false, nil
		case a.err != nil && denied.Load():
			return false, a.err
		}
		mu.Lock()
		defer mu.Unlock()
		visit(it, exists)
		return true, nil
	}
	return d.run(ctx, keys)
}

// probeCommand returns a RESTORE without effect: the value has expired, and an existing key stays.
func probeCommand(key, payload []byte) [][]byte {
	return [][]byte{[]byte("RESTORE"), key, []byte("1"), payload, []byte("ABSTTL")}
}

// stringPayload returns a payload that every server accepts.
func stringPayload() []byte {
	value := keyspace.NewString([]byte("x"))
	return rdb.AppendDump(nil, &value)
}
