package main

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"
)

// A cache keeps values in this process. It is safe for concurrent use.
type cache struct{ slots sync.Map }

type slot struct {
	once  sync.Once
	value any
	err   error
}

// showCached looks up a key repeatedly, in a cache that a capture invalidates.
func showCached(ctx context.Context, key string) error {
	position, err := head(ctx) // Before the first lookup.
	if err != nil {
		return err
	}
	var c cache
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	// Ends with ctx. If it fails, the cache must not be used any longer.
	go func() { stop(c.invalidate(ctx, position)) }()
	for ctx.Err() == nil {
		if _, err := c.lookup(ctx, key); err != nil {
			return err
		}
		time.Sleep(100 * time.Millisecond)
	}
	return context.Cause(ctx)
}

func (c *cache) lookup(ctx context.Context, key string) (any, error) {
	// Add the slot before reading. If the key changes meanwhile, the old value is discarded with it.
	stored, _ := c.slots.LoadOrStore(key, &slot{})
	s := stored.(*slot)
	s.once.Do(func() {
		if s.value, s.err = read(ctx, key); s.err != nil {
			c.slots.Delete(key)
			return
		}
		fmt.Println("loaded", cmp.Or(s.value, "nothing"))
	})
	return s.value, s.err
}

// invalidate removes each key that changes after position.
func (c *cache) invalidate(ctx context.Context, position string) error {
	for {
		batch, err := entries(ctx, position)
		if err != nil {
			return err
		}
		for _, entry := range batch {
			if entry.Values["op"] == "reset" {
				c.slots.Clear()
			} else {
				c.slots.Delete(entry.Values["key"])
			}
			position = entry.ID
		}
	}
}
