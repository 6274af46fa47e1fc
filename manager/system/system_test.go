package system

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorate/quorate/manager/state"
)

// replies is a client hook that answers commands without a server.
type replies func(redis.Cmder) error

func (replies) DialHook(next redis.DialHook) redis.DialHook { return next }

func (replies) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func (r replies) ProcessHook(redis.ProcessHook) redis.ProcessHook {
	return func(_ context.Context, c redis.Cmder) error { return r(c) }
}

func fakeDB(t *testing.T, r replies) *DB {
	d := Open(t.TempDir() + "/unused")
	t.Cleanup(func() { _ = d.Close() })
	d.c.AddHook(r)
	return d
}

type errorReply string

func (e errorReply) Error() string { return string(e) }
func (errorReply) RedisError()     {}

// TestRefusedRetry checks that a refused retry does not hide an attempt that may have succeeded.
func TestRefusedRetry(t *testing.T) {
	for first, uncertain := range map[errorReply]bool{"UNCERTAIN outcome": true, "TRYAGAIN later": false} {
		next := first
		d := fakeDB(t, func(redis.Cmder) (err error) {
			err, next = next, "MISCONF the disk is full"
			return err
		})
		s := sample(state.RoleObjects)
		if err := d.Commit(t.Context(), "id", s, s.Clone(), nil); err == nil || errors.Is(err, ErrUncertain) != uncertain {
			t.Errorf("after %s: %v", first, err)
		}
	}
}

// TestEventsOutOfOrder checks that an event from a slow clock hides no others, and that the search
// still ends before the start of the log.
func TestEventsOutOfOrder(t *testing.T) {
	now, pages := time.Now(), 0
	d := fakeDB(t, func(c redis.Cmder) error {
		if pages++; pages > 2 {
			return errors.New("too many pages were read")
		}
		page := make([]redis.XMessage, 500)
		for i := range page {
			at := now.Add(-time.Hour)
			if pages == 1 && i == 1 {
				at = now
			}
			page[i].Values = map[string]any{"events": fmt.Sprintf(`[{"time":%q}]`, at.Format(time.RFC3339))}
		}
		c.(*redis.XMessageSliceCmd).SetVal(page)
		return nil
	})
	if all, err := d.Events(t.Context(), 10, now.Add(-time.Minute), now); err != nil || len(all) != 1 {
		t.Errorf("got %v, %v; want one event", all, err)
	}
}
