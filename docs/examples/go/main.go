// This program contains the Go examples of docs/coordination.md.
package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"os"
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

func main() {
	examples := map[string]func(context.Context, string) error{
		"lock": lock, "elect": elect, "register": register,
	}
	if len(os.Args) != 3 || examples[os.Args[1]] == nil {
		log.Fatal("expected the arguments lock|elect|register NAME")
	}
	for {
		err := examples[os.Args[1]](context.Background(), os.Args[2])
		if redis.HasErrorPrefix(err, "LEASELOST") {
			fmt.Println("lost the lease")
		} else if err != nil {
			log.Fatal(err)
		}
	}
}
