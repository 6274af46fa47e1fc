package main

import (
	"cmp"
	"context"
	"errors"
	"log"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

var db = redis.NewFailoverClient(&redis.FailoverOptions{
	MasterName:    "mymaster",
	SentinelAddrs: strings.Split(cmp.Or(os.Getenv("SENTINELS"), "127.0.0.1:26379"), ","),
	DialTimeout:   3 * time.Second,
	ReadTimeout:   3 * time.Second,
})

var transient = regexp.MustCompile(`^(UNCERTAIN|TRYAGAIN|CLUSTERDOWN|MASTERDOWN|LOADING|READONLY|UNBLOCKED)`)

// retry sends a command until it gets a definite reply. The command must be safe to repeat.
func retry[C redis.Cmder](ctx context.Context, send func() C) C {
	for {
		cmd := send()
		reply, isReply := errors.AsType[redis.Error](cmd.Err())
		if cmd.Err() == nil || ctx.Err() != nil || isReply && !transient.MatchString(reply.Error()) {
			return cmd
		}
		log.Print("retrying: ", cmd.Err())
		time.Sleep(100 * time.Millisecond)
	}
}

// call is retry for an arbitrary command.
func call(ctx context.Context, args ...any) *redis.Cmd {
	return retry(ctx, func() *redis.Cmd { return db.Do(ctx, args...) })
}
