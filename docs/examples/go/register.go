package main

import (
	"context"
	"fmt"
	"time"
)

// register publishes a record that exists only while this instance renews its lease.
func register(ctx context.Context, address string) error {
	key, record := "lease:web:{"+address+"}", "service:web:{"+address+"}"
	token, err := acquire(ctx, key, address)
	if err != nil {
		return err
	}
	if err := call(ctx, "FENCE", key, token, "ATTACH", "SET", record, "http://"+address).Err(); err != nil {
		return err
	}
	fmt.Println("registered", token)
	for {
		time.Sleep(time.Second)
		if err := call(ctx, "LEASE", "RENEW", key, token).Err(); err != nil {
			return err
		}
		fmt.Println("renewed", token)
	}
}
