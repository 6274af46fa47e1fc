package regions

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/seeds"
	"github.com/quorate/quorate/test/simulation"
	"github.com/quorate/quorate/test/wire"
)

const transfer = "redis.call('DECRBY',KEYS[1],ARGV[1]) return redis.call('INCRBY',KEYS[2],ARGV[1])"

// bank is accounts whose sum is 0, as long as nobody sees half of a transfer.
type bank struct {
	t        *testing.T
	accounts []string
	moved    atomic.Int64 // how often a reader has seen other balances than before
}

// keep calls do with connections to a node until ctx ends. The node may die meanwhile.
func keep(ctx context.Context, addr string, do func(*wire.Conn) error) {
	for ctx.Err() == nil {
		c, err := wire.Dial(ctx, addr, patience)
		if err != nil {
			return
		}
		for err == nil && ctx.Err() == nil {
			err = do(c)
		}
		c.Close()
	}
}

func (b *bank) write(ctx context.Context, addr string, r *rand.Rand) {
	keep(ctx, addr, func(c *wire.Conn) error {
		script := transfer
		switch r.IntN(10) {
		case 0: // A flush must not split the rest of its transaction.
			script = "redis.call('SELECT', 9) redis.call('FLUSHDB') redis.call('SELECT', 0) " + transfer
		case 1, 2: // The next flush then changes the slots of the accounts.
			script = "redis.call('SELECT', 9) redis.call('MSET', KEYS[1], 1, KEYS[2], 1)"
		}
		_, err := c.Do("EVAL", script, "2", b.accounts[r.IntN(len(b.accounts))], b.accounts[r.IntN(len(b.accounts))], strconv.Itoa(1+r.IntN(100)))
		return err
	})
}

func (b *bank) read(ctx context.Context, addr string) {
	last := ""
	keep(ctx, addr, func(c *wire.Conn) error {
		reply, err := c.Do(append([]string{"MGET"}, b.accounts...)...)
		sum := 0
		for _, e := range reply.Elems {
			n, _ := strconv.Atoi(string(e.Str)) // nothing is 0
			sum += n
		}
		if sum != 0 && !b.t.Failed() {
			b.t.Errorf("the accounts are %s", text(reply))
		}
		if err == nil && text(reply) != last {
			last = text(reply)
			b.moved.Add(1)
		}
		return err
	})
}

// goesOn waits until readers have seen more transfers.
func (b *bank) goesOn() {
	b.t.Helper()
	from := b.moved.Load()
	until(b.t, "transfers arrive", func() error {
		if n := b.moved.Load() - from; n < 40 && !b.t.Failed() {
			return fmt.Errorf("%d have", n)
		}
		return nil
	})
}

// TestTransactionsArriveWhole checks that no reader sees part of another region's transaction, while
// links break, key patterns change and nodes restart. It assumes that no transaction reaches the
// limits under "Partly visible transactions" in docs/active-active.md.
func TestTransactionsArriveWhole(t *testing.T) {
	t.Parallel()
	eu, us := pair(t, 3, 3)
	eu.divide(2)
	us.divide(3)
	b := &bank{t: t, accounts: []string{"a", "b", "c", "d", "e", "f", "{a}2", "{b}2"}}
	run := func(writers, readers []string, faults func()) {
		ctx, stop := context.WithCancel(context.Background())
		var clients sync.WaitGroup
		defer clients.Wait()
		defer stop()
		for i, addr := range writers {
			r := rand.New(rand.NewPCG(seeds.New(t), uint64(i)))
			clients.Go(func() { b.write(ctx, addr, r) }) // Ends with ctx; waited for above.
		}
		for _, addr := range readers {
			clients.Go(func() { b.read(ctx, addr) }) // Likewise.
		}
		b.goesOn()
		faults()
		b.goesOn()
	}
	eu.await("REGIONS CONFIRM 1 60000", "1")
	run(eu.Addrs(), us.Addrs()[:2], func() {
		for range 3 {
			eu.gate.drop()
			b.goesOn()
		}
	})
	eu.await("REGIONS HOME * ALL", "OK")
	us.shows("role=active")
	run([]string{eu.Addr(0), eu.Addr(1), us.Addr(0)}, []string{us.Addr(1), eu.Addr(1)}, func() {
		for i := range 4 { // The shards of a region adopt each change at different times.
			eu.await(fmt.Sprintf("REGIONS HOME unused%d:* eu", i), "OK")
			eu.await("REGIONS CONFIRM 1 60000", "1")
			us.await("REGIONS CONFIRM 1 60000", "1")
		}
		for _, r := range []*region{eu, us} {
			if err := r.Kill(2); err != nil {
				t.Fatal(err)
			}
			r.await("REGIONS CONFIRM 1 60000", "1")
			if err := r.Restart(2); err != nil {
				t.Fatal(err)
			}
		}
	})
	equal(eu, us)
}

// A flush arrives slot by slot, so no delta may be held back until all of it has arrived.
func TestTransactionWithFlushArrives(t *testing.T) {
	t.Parallel()
	t.Run("current release", func(t *testing.T) {
		simulation.Run(t, func(t *testing.T) { flushArrives(t, "") })
	})
	t.Run("previous release", func(t *testing.T) { flushArrives(t, harness.Previous(t)) })
}

func flushArrives(t *testing.T, secondary string) {
	eu, us := startBinary(t, "", "eu", 1), startBinary(t, secondary, "us", 1)
	eu.await("REGIONS CREATE eu", "OK")
	us.await("REGIONS JOIN us "+eu.gate.addr(), "OK")
	eu.await("REGIONS CONFIRM 1 60000", "1")
	us.divide(3)
	for _, value := range []string{"1", "2", "3"} {
		if value == "3" {
			eu.divide(4)
		}
		began := time.Now()
		eu.await("EVAL redis.call('flushdb')return(redis.call('mset',unpack(ARGV))) 0 b 0 c 0 d 0 a "+value, "OK")
		if us.await("GET a", value); time.Since(began) > 25*time.Second {
			flaky.Errorf(t, "the transaction arrived only when the hold on its deltas expired")
		}
	}
}
