package main

import (
	"cmp"
	"context"
	"errors"
	"log"
	"net"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

// db is the client. docs/clients.md explains its settings under "Timeouts".
var db = redis.NewFailoverClient(&redis.FailoverOptions{
	MasterName:    "mymaster",
	SentinelAddrs: strings.Split(cmp.Or(os.Getenv("SENTINELS"), "127.0.0.1:26379"), ","),
	Dialer:        (&net.Dialer{Timeout: time.Second}).DialContext,
	DialTimeout:   5 * time.Second, // Includes the search for a working Sentinel.
	DialerRetries: 1,
	MaxRetries:    -1,
	ReadTimeout:   time.Second, // For the Sentinels.
}).WithTimeout(3 * time.Second) // For your commands.

// transient matches the errors that depend on the state of the server, not on the command.
var transient = regexp.MustCompile(
	`^(UNCERTAIN|TRYAGAIN|CLUSTERDOWN|MASTERDOWN|LOADING|READONLY|UNBLOCKED|` +
		`NOREPLICAS|MISCONF|BUSY|OOM|ONCEFULL)\b`)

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
