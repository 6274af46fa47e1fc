package main

import (
	"context"
	"errors"
	"time"

	"github.com/redis/go-redis/v9"
)

const stream = "prices"

// head returns an ID at or after every acknowledged change.
func head(ctx context.Context) (string, error) {
	return call(ctx, "CHANGES", "HEAD", stream).Text()
}

// entries waits for the next entries after position.
func entries(ctx context.Context, position string) ([]redis.XMessage, error) {
	args := &redis.XReadArgs{Streams: []string{stream, position}, Count: 100, Block: 2 * time.Second}
	for {
		reply, err := retry(ctx, func() *redis.XStreamSliceCmd { return db.XRead(ctx, args) }).Result()
		if err == nil {
			return reply[0].Messages, nil
		}
		if errors.Is(err, redis.Nil) {
			_, err = head(ctx) // Unlike XREAD, this fails if the capture was dropped.
		}
		if err != nil {
			return nil, err
		}
	}
}

// read returns a string's value, or nil. Unlike GET, MGET does not fail for other types.
func read(ctx context.Context, key string) (any, error) {
	values, err := call(ctx, "MGET", key).Slice()
	if err != nil {
		return nil, err
	}
	return values[0], nil
}
