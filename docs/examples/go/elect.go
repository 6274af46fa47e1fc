package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"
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
		id := rand.Text()
		job, err := retry(ctx, func() *redis.Cmd {
			// Each attempt renews first, because the server may refuse only the write.
			if renewal := db.Do(ctx, "LEASE", "RENEW", key, token); renewal.Err() != nil {
				return renewal
			}
			return db.Do(ctx, "ONCE", id, "FENCE", key, token, "INCR", "{scheduler}:jobs")
		}).Int()
		if err != nil {
			return err
		}
		fmt.Println("job", job)
		time.Sleep(500 * time.Millisecond)
	}
}
