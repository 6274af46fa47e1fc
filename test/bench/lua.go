package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"text/tabwriter"

	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// -lua measures the Lua engine beside the peer's, on one node each and without syncs. One client
// shows the time that a script takes. Fifty show the throughput, for which Quorate can run
// read-only scripts on several cores.

//go:embed scripts.lua
var luaSource string

var luaClients = []int{1, 50}

// luaScript is one script of scripts.lua.
type luaScript struct{ name, body string }

// luaScripts returns the scripts whose names contain only.
func luaScripts(only string) (all []luaScript) {
	for _, part := range strings.Split(luaSource, "\n-- ")[1:] {
		if name, body, _ := strings.Cut(part, "\n"); strings.Contains(name, only) {
			all = append(all, luaScript{name, strings.TrimSpace(body)})
		}
	}
	return all
}

func runLua(ctx context.Context, o options, out, progress io.Writer) (err error) {
	var servers []*harness.Cluster
	for _, options := range []harness.Options{
		{Kind: harness.Quorate{}, Nodes: 1, Dir: o.dir, Args: []string{"--appendfsync", "no", "--save", ""}},
		{Kind: harness.Redis{Program: o.peer}, Nodes: 1, Dir: o.dir},
	} {
		if err := o.profile.prepare(&options); err != nil {
			return err
		}
		c, failed := harness.Start(ctx, options)
		if failed != nil {
			return failed
		}
		defer func() { err = errors.Join(err, c.Stop()) }()
		servers = append(servers, c)
	}
	o.profile.watch(servers[0])
	defer o.profile.rest()

	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintf(w, "scripts/s\tclients\tquorate\tpeer\tratio\t\n")
	for _, script := range luaScripts(o.only) {
		for _, clients := range luaClients {
			rates := make([][]float64, len(servers))
			for round := range o.settle + o.rounds {
				for k := range servers {
					at := (k + round) % len(servers)
					s, err := script.run(ctx, servers[at].Addr(0), clients, o)
					if err != nil {
						return fmt.Errorf("%s: %w", script.name, err)
					}
					if round >= o.settle {
						rates[at] = append(rates[at], s.OpsPerSecond)
					}
				}
			}
			ours, peer := median(rates[0]), median(rates[1])
			fmt.Fprintf(progress, "%s, %d clients: %.2f\n", script.name, clients, ours/peer)
			fmt.Fprintf(w, "%s\t%d\t%.0f\t%.0f\t%.2f\t\n", script.name, clients, ours, peer, ours/peer)
		}
	}
	return w.Flush()
}

// run measures one script on one server.
func (l luaScript) run(ctx context.Context, addr string, clients int, o options) (s sample, err error) {
	loaded, err := wire.Once(ctx, addr, transferTimeout, "SCRIPT", "LOAD", l.body)
	if err != nil {
		return s, err
	}
	sha := string(loaded.Str)
	var workers []*transferWorker
	defer func() {
		for _, w := range workers {
			err = errors.Join(err, w.conn.Close())
		}
	}()
	for i := range clients {
		conn, err := wire.Dial(ctx, addr, transferTimeout)
		if err != nil {
			return s, err
		}
		key := fmt.Sprint("{lua:", i, "}")
		workers = append(workers, &transferWorker{conn: conn, last: 1, next: func(*rand.Rand) {
			conn.Send("EVALSHA", sha, "1", key)
		}})
	}
	of, err := measureWorkers(ctx, o.window, [][]*transferWorker{workers})
	return of[0], err
}
