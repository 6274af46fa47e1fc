package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// -clients measures the resident memory of connections that have sent a SET and a GET, and then nothing: right behind that, and when the server has had
// time to give room back.

// clientsRest is how long that takes.
const clientsRest = 32 * time.Second

func runClients(ctx context.Context, o options, out io.Writer) error {
	for name, kind := range map[string]harness.Kind{"Quorate": harness.Quorate{}, "redis-server": harness.Redis{}} {
		first, later, err := idleClients(ctx, o, kind)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		fmt.Fprintf(out, "%s: %d bytes for each of %d clients, %d after %v\n", name, first, o.clients, later, clientsRest)
	}
	return nil
}

func idleClients(ctx context.Context, o options, kind harness.Kind) (first, later int64, err error) {
	c, err := harness.Start(ctx, harness.Options{Kind: kind, Nodes: 1, Dir: o.dir, Args: []string{"--maxclients", fmt.Sprint(o.clients + 10)}})
	if err != nil {
		return 0, 0, err
	}
	defer func() { err = errors.Join(err, c.Stop()) }()
	retry.Sleep(ctx, 5*time.Second) // the program's own pages go back
	before, err := harness.ResidentBytes(c.Pids())
	if err != nil {
		return 0, 0, err
	}
	for range o.clients {
		conn, err := wire.Dial(ctx, c.Addr(0), dialTimeout)
		if err != nil {
			return 0, 0, err
		}
		defer conn.Close()
		for _, command := range [][]string{{"SET", "key", "value"}, {"GET", "key"}} {
			if _, err := conn.Do(command...); err != nil {
				return 0, 0, err
			}
		}
	}
	first, err0 := harness.ResidentBytes(c.Pids())
	retry.Sleep(ctx, clientsRest)
	later, err1 := harness.ResidentBytes(c.Pids())
	return (first - before) / int64(o.clients), (later - before) / int64(o.clients), errors.Join(err0, err1, ctx.Err())
}
