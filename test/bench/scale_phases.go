package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/wire"
)

// A scalePhase prepares the servers, and then calls record once, unless the target lacks the feature.
type scalePhase struct {
	name string
	run  func(*scaleRun, context.Context) error
}

var scalePhases = []scalePhase{
	{"fill", (*scaleRun).fill},
	{"steady", (*scaleRun).steady},
	{"churn", (*scaleRun).churn},
	{"expiry", (*scaleRun).expiry},
	{"restart", (*scaleRun).restart},
	{"larger", afterLoad(scaleLoad{writes: 1, size: valueBytes * 3 / 2, share: 0.5})},
	{"smaller", afterLoad(scaleLoad{writes: 1, size: valueBytes / 2, share: 0.5})},
	{"cache", (*scaleRun).cache},
	{"shards", (*scaleRun).shards},
	{"thinned", afterLoad(scaleLoad{deletes: true, share: 0.9})},
}

var lightLoad = scaleLoad{rate: 5000, writes: 0.5}

// selectPhases returns the first phase and those in a comma-separated list, or all if it is empty.
func selectPhases(list string) ([]scalePhase, error) {
	if list == "" {
		return scalePhases, nil
	}
	phases := []scalePhase{scalePhases[0]}
	for name := range strings.SplitSeq(list, ",") {
		if i := slices.IndexFunc(scalePhases, func(p scalePhase) bool { return p.name == name }); i < 0 {
			return nil, fmt.Errorf("unknown phase %q in -only: see test/README.md", name)
		} else if i > 0 {
			phases = append(phases, scalePhases[i])
		}
	}
	return phases, nil
}

func (r *scaleRun) fill(ctx context.Context) error {
	err := r.record(ctx, func() error { return r.send(ctx, scaleLoad{writes: 1, share: 1}) })
	retry.Sleep(ctx, r.window/2)
	return err
}

func (r *scaleRun) steady(ctx context.Context) error {
	return r.recordUnder(ctx, scaleLoad{rate: 10_000, writes: 0.5}, lasting(ctx, r.window))
}

// churn overwrites keys, and makes the primary take a snapshot or rewrite its append-only file.
func (r *scaleRun) churn(ctx context.Context) error {
	return r.recordUnder(ctx, scaleLoad{rate: 40_000, writes: 1}, func() error {
		if _, err := askNode(ctx, r.primary, "BGREWRITEAOF"); err != nil && !strings.Contains(err.Error(), "in progress") {
			return err
		}
		retry.Sleep(ctx, 2*r.window)
		return await(ctx, func() error { return rewriting(ctx, r.primary) })
	})
}

// expiry adds a tenth of the keys again, which all expire in the same millisecond.
func (r *scaleRun) expiry(ctx context.Context) error {
	at := time.Now().Add(r.phases[0].took/4 + 2*time.Second)
	if err := r.send(ctx, scaleLoad{prefix: "ttl", writes: 1, share: 0.1, expireAt: at.UnixMilli()}); err != nil {
		return err
	}
	if time.Now().After(at) {
		return errors.New("the keys expired before all were written")
	}
	retry.Sleep(ctx, time.Until(at)-r.window/30)
	return r.recordUnder(ctx, lightLoad, func() error {
		retry.Sleep(ctx, r.window/2)
		return await(ctx, func() error {
			if text, err := askNode(ctx, r.primary, "INFO", "keyspace"); !strings.Contains(text, ",expires=0,") {
				return errors.Join(errors.New(text), err)
			}
			return nil
		})
	})
}

// restart kills all nodes, and measures the time from their start to the first write.
func (r *scaleRun) restart(ctx context.Context) (err error) {
	for i := range r.cluster.Len() {
		err = errors.Join(err, r.cluster.Kill(i))
	}
	return r.record(ctx, func() error {
		for i := range r.cluster.Len() {
			err = errors.Join(err, r.cluster.Restart(i))
		}
		if err != nil {
			return err
		}
		return await(ctx, func() error {
			_, err := askNode(ctx, r.primary, "SET", "restarted", "yes")
			return err
		})
	})
}

// afterLoad returns a phase that sends a load at full speed, and then observes the servers under reads.
func afterLoad(load scaleLoad) func(*scaleRun, context.Context) error {
	return func(r *scaleRun, ctx context.Context) error {
		if err := errors.Join(r.send(ctx, load), r.settle(ctx)); err != nil {
			return err
		}
		return r.recordUnder(ctx, scaleLoad{rate: lightLoad.rate}, lasting(ctx, r.window/2))
	}
}

// cache sets maxmemory to used_memory, and writes new keys.
func (r *scaleRun) cache(ctx context.Context) error {
	used, err := r.usedMemory(ctx)
	if err == nil {
		_, err = askNode(ctx, r.primary, "CONFIG", "SET", "maxmemory", fmt.Sprint(used), "maxmemory-policy", "allkeys-lru")
	}
	if err == nil {
		err = r.recordUnder(ctx, scaleLoad{prefix: "new", rate: 20_000, writes: 0.5}, lasting(ctx, r.window))
	}
	if err == nil {
		_, err = askNode(ctx, r.primary, "CONFIG", "SET", "maxmemory", "0")
	}
	return err
}

func (r *scaleRun) shards(ctx context.Context) error {
	if !isQuorate(r.options) {
		return nil
	}
	return r.recordUnder(ctx, lightLoad, func() error { return r.cluster.Divide(ctx, 4) })
}

// settle waits until all nodes are ready and none is rewriting its files, and finds the primary.
func (r *scaleRun) settle(ctx context.Context) (err error) {
	err = await(ctx, func() error {
		err := r.cluster.WaitReady(ctx)
		if err != nil {
			return poll.Stop(err)
		}
		for _, addr := range r.cluster.Addrs() {
			err = errors.Join(err, rewriting(ctx, addr))
		}
		return err
	})
	if err == nil {
		r.primary, err = (&plainTarget{clustered: *r.clustered}).node(ctx)
	}
	return err
}

// rewriting returns an error while a node loads or rewrites its files.
func rewriting(ctx context.Context, addr string) error {
	text, err := askNode(ctx, addr, "INFO", "persistence")
	if strings.Contains(text, "in_progress:1") || strings.Contains(text, "loading:1") {
		return fmt.Errorf("%s is still loading or rewriting its files", addr)
	}
	return err
}

func (r *scaleRun) usedMemory(ctx context.Context) (int64, error) {
	text, err := askNode(ctx, r.primary, "INFO", "memory")
	if err != nil {
		return 0, err
	}
	_, text, _ = strings.Cut(text, "used_memory:")
	text, _, _ = strings.Cut(text, "\r")
	return strconv.ParseInt(text, 10, 64)
}

func await(ctx context.Context, check func() error) error {
	return poll.Every(ctx, 250*time.Millisecond, scaleTimeout, check)
}

// askNode returns the text of a reply. An error reply becomes an error.
func askNode(ctx context.Context, addr string, args ...string) (string, error) {
	reply, err := wire.Once(ctx, addr, time.Minute, args...)
	if reply.IsError() {
		err = fmt.Errorf("%s: %s", args[0], reply.Str)
	}
	return string(reply.Str), err
}
