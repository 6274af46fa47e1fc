package harness

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/wire"
)

// Divide has a server in plain mode divide its keys among so many groups, and waits until they are there.
func (c *Cluster) Divide(ctx context.Context, groups int) error {
	if _, err := wire.Once(ctx, c.Addr(0), replyTimeout, "CLUSTER", "MIGRATION", "SHARDS", strconv.Itoa(groups)); err != nil {
		return err
	}
	start := time.Now()
	err := c.waitFor(ctx, 0, func() error {
		retry.Sleep(ctx, min(time.Since(start)/20, time.Second/2)) // The question is costly for all nodes.
		of, err := Shards(ctx, c.Addr(0))
		all := map[int]bool{}
		for _, group := range of {
			all[group] = true
		}
		if err == nil && len(all) != groups {
			err = fmt.Errorf("%d groups have slots, not %d", len(all), groups)
		}
		return err
	})
	if err == nil {
		c.awaitPrimaries(ctx)
	}
	return err
}

// Shards returns the group of each slot as a node knows it. It is an error if slots are on their way.
func Shards(ctx context.Context, addr string) (of [hashslot.Count]int, err error) {
	r, err := wire.Once(ctx, addr, replyTimeout, "CLUSTER", "STATE")
	if err != nil {
		return of, err
	}
	var state struct {
		Groups []struct {
			ID    int
			Slots []struct{ First, Last int }
		}
		Moves []struct{ ID, State, Error string }
	}
	if err := json.Unmarshal(r.Str, &state); err != nil {
		return of, fmt.Errorf("CLUSTER STATE of %s: %w", addr, err)
	}
	for _, m := range state.Moves {
		if m.State == "moving" || m.State == "paused" {
			return of, fmt.Errorf("move %s is under way, says %s; %s", m.ID, addr, m.Error)
		}
	}
	for _, g := range state.Groups {
		for _, run := range g.Slots {
			for slot := run.First; slot <= run.Last; slot++ {
				of[slot] = g.ID
			}
		}
	}
	return of, nil
}
