package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"
)

// lock issues an invoice number, with a read and a write under a lock. name identifies this
// client. The lock is a lease, which can expire while the program is paused. FENCE then refuses the
// write, so that two clients cannot issue the same number.
func lock(ctx context.Context, name string) error {
	const key = "{invoice}:lock"
	token, err := acquire(ctx, key, name)
	if err != nil {
		return err
	}
	defer call(ctx, "LEASE", "RELEASE", key, token)

	last, err := call(ctx, "GET", "{invoice}:last").Int()
	if err != nil && !errors.Is(err, redis.Nil) {
		return err
	}
	time.Sleep(100 * time.Millisecond) // Your work goes here.
	if err := call(ctx, "FENCE", key, token, "SET", "{invoice}:last", last+1).Err(); err != nil {
		return err
	}
	fmt.Println("invoice", last+1)
	return nil
}
