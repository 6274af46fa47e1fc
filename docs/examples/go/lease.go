package main

import (
	"context"
	"crypto/rand"
	"errors"

	"github.com/redis/go-redis/v9"
)

const (
	ttlMillis  = 20000
	waitMillis = 2000 // Must be shorter than the read timeout and than half the TTL.
)

// acquire waits for a lease and returns its token.
func acquire(ctx context.Context, key, name string) (int64, error) {
	holder := name + " " + rand.Text()
	for {
		token, err := call(ctx, "LEASE", "ACQUIRE", key, holder, ttlMillis, "WAIT", waitMillis).Int64()
		if errors.Is(err, redis.Nil) {
			// If the command was sent twice, the first attempt may have been granted the lease.
			reply, err := call(ctx, "LEASE", "INFO", key).Result()
			if err != nil && !errors.Is(err, redis.Nil) {
				return 0, err
			}
			info, _ := reply.(map[any]any)
			if info["holder"] != holder {
				continue
			}
			token = info["token"].(int64)
		} else if err != nil {
			return 0, err
		}
		// Part of the TTL may have passed since the grant.
		return token, call(ctx, "LEASE", "RENEW", key, token).Err()
	}
}
