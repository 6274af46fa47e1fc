// Command soak runs three nodes under load for a long time, and checks for leaks of memory,
// goroutines, file descriptors and disk space. With -overload, it instead tests how the nodes cope
// with thousands of connections whose requests exceed their capacity.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/quorate/quorate/test/faulty"
	"github.com/quorate/quorate/test/harness"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "soak:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) (err error) {
	f := flag.NewFlagSet("soak", flag.ContinueOnError)
	length := f.Duration("time", time.Hour, "how long the nodes work; with -overload how long each part takes")
	clients := f.Int("clients", 50, "connections that work")
	overload := f.Int("overload", 0, "connections that ask for more than there is, instead of a soak")
	slow := f.Duration("slow", 0, "with -overload: by how much each sync of a follower's disk takes longer")
	slowLeader := f.Duration("slow-leader", 0, "the same of the leader's disk")
	cluster := f.Bool("cluster", false, "cluster mode, instead of three plain nodes")
	dir := f.String("dir", "", "where the nodes have their data (a directory under TMPDIR)")
	if err := f.Parse(args); err != nil {
		return err
	}
	if f.NArg() > 0 || *length <= 0 || *clients < 1 || *overload < 0 || min(*slow, *slowLeader) < 0 ||
		max(*slow, *slowLeader) > 0 && (*overload == 0 || *cluster || min(*slow, *slowLeader) > 0) {
		return errors.New("arguments that make no sense: see -help")
	}
	base, err := harness.PagesBase(3)
	if err != nil {
		return err
	}
	binary := ""
	if max(*slow, *slowLeader) > 0 {
		if binary, err = faulty.Server(); err != nil {
			return err
		}
	}
	save := "60 10000" // The most frequent of the default save points.
	if *overload > 0 {
		save = ""
	}
	c, err := harness.Start(ctx, harness.Options{Binary: binary, Kind: harness.Quorate{Cluster: *cluster, Plain: !*cluster}, Dir: *dir, PortBase: base, Ready: time.Minute,
		Args: append([]string{"--save", save, "--maxclients", "20000", "--quorate-snapshot-log-bytes", "32mb", "--quorate-compare-every", "60"}, harness.PagesArg...)})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Stop()) }()
	if late := max(*slow, *slowLeader); late > 0 {
		end, err := slowDisk(ctx, c, *slowLeader > 0, late)
		if err != nil {
			return err
		}
		defer func() { _ = end() }() // the server has gone on without it
	}
	if *overload > 0 {
		return overloaded(ctx, c, *clients, *overload, *length, *slowLeader > 0)
	}
	return soak(ctx, c, *clients, *length)
}
