// Retry increments a counter exactly 1000 times, even if a node is killed meanwhile. It is the
// example for "Safe retries" in docs/clients.md. Other libraries send ONCE as follows:
//
//	redis-py    db.execute_command("ONCE", id, "INCR", "total")
//	node-redis  db.sendCommand(["ONCE", id, "INCR", "total"]); in a cluster db.sendCommand("total", false, [...])
//	ioredis     db.call("ONCE", id, "INCR", "total")
//	Jedis       db.sendCommand(() -> "ONCE".getBytes(), id, "INCR", "total"); in a cluster with the key in front
package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
)

// again reports whether it may help to send a command again.
func again(err error) bool {
	var reply redis.Error
	if !errors.As(err, &reply) {
		return true // a timeout or a closed connection: the outcome is unknown
	}
	code, _, _ := strings.Cut(reply.Error(), " ")
	switch code {
	case "MOVED", "TRYAGAIN", "CLUSTERDOWN", "LOADING", "MISCONF", "UNCERTAIN":
		return true
	}
	return false // an error of the command itself
}

// retry calls f, which must be safe to repeat, until it succeeds, can't succeed, or ctx ends.
func retry(ctx context.Context, f func() error) error {
	for pause := 50 * time.Millisecond; ; pause = min(2*pause, time.Second) {
		err := f()
		if err == nil || !again(err) {
			return err
		}
		select {
		case <-ctx.Done():
			return err
		case <-time.After(pause):
		}
	}
}

func main() {
	db := redis.NewClusterClient(&redis.ClusterOptions{
		Addrs: []string{"10.77.0.1:6379", "10.77.0.2:6379", "10.77.0.3:6379"}, Password: "a-long-password",
	})
	defer db.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for i := range 1000 {
		id := fmt.Sprintf("request-%d", i)
		if err := retry(ctx, func() error { return db.Do(ctx, "ONCE", id, "INCR", "total").Err() }); err != nil {
			fmt.Println("not counted:", err)
		}
	}
	fmt.Println(db.Get(ctx, "total").Result())
}
