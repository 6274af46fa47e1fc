package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"time"
)

// elect waits to become the leader, and then schedules jobs until it loses the lease.
func elect(ctx context.Context, name string) error {
	const key = "{scheduler}:leader"
	token, err := acquire(ctx, key, name)
	if err != nil {
		return err
	}
	fmt.Println("leading", token)
	for {
		// INCR is not safe to repeat, so it needs ONCE.
		job, err := call(ctx, "ONCE", rand.Text(), "FENCE", key, token, "INCR", "{scheduler}:jobs").Int()
		if err != nil {
			return err
		}
		fmt.Println("job", job)
		time.Sleep(500 * time.Millisecond)
		if err := call(ctx, "LEASE", "RENEW", key, token).Err(); err != nil {
			return err
		}
	}
}
