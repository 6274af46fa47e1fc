package regions

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/simulation"
	"github.com/quorate/quorate/test/wire"
)

// TestReadYourWrites: while a secondary region cannot take in writes, its clients read what they
// wrote or get an error, at every node and with every kind of read. Other keys stay readable.
func TestReadYourWrites(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		eu, us := pair(t, 1, 3)
		us.divide(2)
		c, other, stale := us.client(0), us.client(1), us.client(2)
		c.must("MSET k old untouched 1", "OK", "FUNCTION LOAD "+library, "lib")
		stale.must("READONLY", "OK")
		eu.gate.stalled.Store(true)
		c.must("SET k new", "OK", "EVAL return~redis.call('SET','undeclared','new') 0", "OK", "XADD x 1-1 f v", "1-1")
		for _, reader := range []client{c, other} {
			reader.must("GET k", "new", "GET undeclared", "new", "MGET untouched k", "[1 new]", "DBSIZE", "4", "FCALL_RO get 1 k", "new",
				"MULTI", "OK", "GET k", "QUEUED", "EXEC", "[new]", "XREAD BLOCK 10 STREAMS x 0", "[[x [[1-1", "SCAN 0", "-TRYAGAIN")
		}
		c.must("EVAL_RO return~redis.call('GET','k') 1 untouched", "new")
		part(true, eu, us)
		us.shows("eu.reached=0")
		for _, reader := range []client{c, other} {
			reader.must("GET k", "-TRYAGAIN This region has not yet received", "GET undeclared", "-TRYAGAIN", "KEYS *", "-TRYAGAIN")
			reader.Send("GET", "untouched")
			reader.Send("GET", "k")
			reader.must("GET untouched", "1")
			if got := reader.receive()[:9] + " " + reader.receive(); got != "-TRYAGAIN 1" {
				t.Errorf("the rest of a pipeline gets %s", got)
			}
		}
		stale.must("GET k", "old")
		c.must("READONLY", "OK", "GET k", "-TRYAGAIN")
		us.await("REGIONS PROMOTE", "us is the primary region")
		us.await("GET k", "old") // the write is lost, so nothing waits for it
	})
}

// TestUnansweredReads: a read that the primary region does not answer fails soon, and never with
// UNCERTAIN.
func TestUnansweredReads(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		eu, us := pair(t, 1, 1)
		c, large := us.client(0), strings.Repeat("x", 2000)
		sha := c.reply("SCRIPT LOAD return~redis.call('GET','k')")
		eu.gate.stalled.Store(true)
		c.must("SET k "+large, "OK")
		eu.gate.narrow.Store(true)
		const pipeline = 10
		began := time.Now()
		for range pipeline {
			c.Send("MGET", "other", "k")
		}
		c.must("GET k", "-TRYAGAIN This region has not yet received")
		for range pipeline {
			if got := c.receive(); !strings.HasPrefix(got, "-TRYAGAIN This region has not yet received") {
				t.Errorf("a read gets %.100s", got)
			}
		}
		if took := time.Since(began); took > 12*time.Second {
			flaky.Errorf(t, "the reads fail after %v", took)
		}
		c.must("STRLEN k", "2000")
		before := eu.gate.stuck.Load()
		c.send("EVALSHA_RO " + sha + " 0")
		until(t, "the reply is lost", func() error {
			if eu.gate.stuck.Load() == before {
				return errors.New("not yet")
			}
			return nil
		})
		eu.gate.drop()
		if got := c.receive(); !strings.HasPrefix(got, "-TRYAGAIN") {
			t.Errorf("a read-only script gets %.100s", got)
		}
	})
}

// TestReadingFormsOfWrites: SORT and the like are reads without STORE, also if a secondary region
// runs them across shards while writes arrive.
func TestReadingFormsOfWrites(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		eu, us := pair(t, 1, 1)
		us.divide(4)
		c := us.client(0)
		c.must("RPUSH list a b c d", "4", "MSET a 1 b 2 c 3 d 4", "OK", "GEOADD places 1 1 here", "1")
		var writers sync.WaitGroup
		defer writers.Wait()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		for range 4 {
			writers.Go(func() {
				keep(ctx, eu.gate.addr(), func(c *wire.Conn) error { _, err := c.Do(words("MSET a 1 b 2 c 3 d 4")...); return err })
			})
		}
		for range 200 {
			c.must("SORT list BY nosort GET *", "[1 2 3 4]", "MULTI", "OK", "MGET a b c d", "QUEUED", "GEORADIUS places 1 1 1 km", "QUEUED",
				"GEORADIUSBYMEMBER places here 1 km", "QUEUED", "SORT list ALPHA", "QUEUED",
				"BITFIELD a OVERFLOW SAT GET u8 0", "QUEUED", "EXEC", "[[1 2 3 4] [here] [here] [a b c d] [49]]")
		}
	})
}

// TestRemovePattern: a pattern that loses its home is deleted, its keys follow the next pattern
// without a loss, and HOME * keeps its reply and the patterns that differ.
func TestRemovePattern(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		all := active(t, "eu", "us")
		eu, us := all[0], all[1]
		a, b := eu.client(0), us.client(0)
		a.must("REGIONS HOME lock:* eu", "OK", "REGIONS HOME lock:* ALL", "OK", "REGIONS HOME lock:* ALL", "OK",
			"REGIONS HOME cache:* ALL", "OK", "REGIONS HOME job:* us", "OK",
			"REGIONS HOME * eu", "OK",
			"REGIONS UNHOME none", "-ERR there is no pattern", "REGIONS UNHOME *", "-ERR the pattern * cannot")
		if got := a.reply("REGIONS HOME * eu"); got != "OK" { // must compares only the start
			t.Errorf("while patterns differ the reply is %s, not the released OK", got)
		}
		us.shows("home-of-lock:*=", "home-of-*=eu", "home-of-cache:*=ALL", "home-of-job:*=us")
		us.gate.delay.Store(int64(20 * time.Millisecond))
		b.must("SET job:1 us NX", "OK", "SET cache:1 us", "OK")
		a.must("REGIONS UNHOME job:*", "OK", "SET job:1 eu NX", "nil", "REGIONS UNHOME cache:*", "OK", "GET cache:1", "us")
		us.gate.delay.Store(0)
		if got := a.reply("REGIONS HOME * eu"); got != "OK" {
			t.Errorf("without patterns the reply is %s", got)
		}
		a.must("REGIONS HOME job:* us", "OK")
		us.shows("home-of-job:*=us", "home-of-cache:*=")
		part(true, eu, us)
		us.shows("eu.reached=0")
		b.must("SET lock:1 us NX", "-TRYAGAIN", "SET job:2 us", "OK")
		a.must("SET lock:1 eu NX", "OK")
	})
}

// TestAdmit: a removed region cannot rejoin under any name that is not listed.
func TestAdmit(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		eu, us := pair(t, 1, 1)
		a, b, at := eu.client(0), us.client(0), " "+eu.gate.addr()
		a.must("REGIONS ADMIT no~name", "-ERR a region name must", "REGIONS ADMIT eu", "OK", "REGIONS REMOVE us", "OK")
		us.shows("role=given-up", "only-here=0")
		refused := "-ERR" + at + ": region "
		b.must("REGIONS JOIN us"+at, refused, "REGIONS JOIN other"+at, refused, "REGIONS ADMIT ALL", "-ERR this region was removed")
		a.must("REGIONS ADMIT ALL", "OK")
		b.must("REGIONS JOIN us"+at, "OK")
	})
}

// TestOpenSecondary: unauthenticated clients cannot write a primary region that has a password.
func TestOpenSecondary(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		eu, us := pair(t, 1, 1)
		eu.client(0).must("SET k eu", "OK", "CONFIG SET requirepass for-clients", "OK")
		us.await("SET probe 1", "-NOPERM The primary region requires authentication")
		us.await("GET k", "eu")
		us.client(0).must("EVAL return~redis.call('DEL','k') 0", "-NOPERM", "MULTI", "OK", "DEL k", "QUEUED", "EXEC", "-NOPERM", "FLUSHALL", "-NOPERM",
			"ACL SETUSER app on >secret +@all allkeys", "OK", "AUTH app secret", "OK", "APPEND k 1", "3")
		us.client(0).must("CONFIG SET quorate-region-open yes", "OK", "APPEND k 2", "4")
	})
}

// TestOnlyHereAfterRestore: a region that wrote on top of older files counts all these writes.
func TestOnlyHereAfterRestore(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		all := active(t, "eu", "us")
		eu, us := all[0], all[1]
		us.await("INCR n", "1")
		putBack := us.backUp()
		us.client(0).must("INCR n", "2", "INCR n", "3", "REGIONS CONFIRM 1 60000", "1")
		part(true, eu, us)
		putBack()
		us.await("INCR n", "2")
		us.client(0).must("INCR n", "3")
		part(false, eu, us)
		us.shows("role=given-up", "only-here=2")
	})
}
