package backup

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
)

// This file counts how many of a backup's keys exist after a restore, for its final report. A
// server may evict a key after it has accepted it, so a restore looks for each key at its end.
// DBSIZE would be cheaper, but it includes the keys of other clients.

// count sets Existing, Expired and Missing in the result, whose Written and Busy must be final.
func (r *restoring) count(ctx context.Context) error {
	d := r.done
	found, expired, err := r.countOnce(ctx, true)
	if err == nil && found+expired < d.Written+d.Busy {
		// Probes are writes, so a full server may have evicted keys that were already counted.
		found, expired, err = r.countOnce(ctx, false)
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
func (r *restoring) countOnce(ctx context.Context, confirm bool) (found, expired int64, err error) {
	r.show.begin("count", r.s.size)
	err = r.top.lookUp(ctx, r.items(ctx), confirm, func(it *item, exists bool) {
		if exists {
			found++
		} else if it.expired() {
			expired++
		}
	})
	return found, expired, err
}

// lookUp calls visit, one call at a time, with whether the server has each key. It uses probes if the
// user may not run EXISTS. With confirm, it also probes each missing key, which a secondary region
// may not have received yet.
func (t *topology) lookUp(ctx context.Context, keys itemSource, confirm bool, visit func(it *item, exists bool)) error {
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
		case exists, a.err == nil && !confirm:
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
