package main

import (
	"context"
	"crypto/rand"
	"errors"
	"log"
	"regexp"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	ttlMillis  = 10000
	waitMillis = 2000 // Must be shorter than the client's read timeout.
)

var transient = regexp.MustCompile(`^(UNCERTAIN|TRYAGAIN|CLUSTERDOWN|MASTERDOWN|LOADING|READONLY|UNBLOCKED)`)

// call sends a command until it gets a definite reply. The command must be safe to repeat.
func call(ctx context.Context, args ...any) *redis.Cmd {
	for {
		cmd := db.Do(ctx, args...)
		reply, isReply := errors.AsType[redis.Error](cmd.Err())
		if cmd.Err() == nil || ctx.Err() != nil || isReply && !transient.MatchString(reply.Error()) {
			return cmd
		}
		log.Print("retrying: ", cmd.Err())
		time.Sleep(100 * time.Millisecond)
	}
}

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
