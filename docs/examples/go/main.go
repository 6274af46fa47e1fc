// This program contains the Go examples of docs/coordination.md.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/redis/go-redis/v9"
)

func main() {
	examples := map[string]func(context.Context, string) error{
		"lock": lock, "elect": elect, "register": register, "cache": showCached,
	}
	if len(os.Args) != 3 || examples[os.Args[1]] == nil {
		log.Fatal("expected the arguments lock|elect|register NAME, or cache KEY")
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
