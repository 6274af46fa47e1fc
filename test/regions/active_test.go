package regions

import (
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/simulation"
)

// active returns regions with one node each that all write.
func active(t *testing.T, names ...string) (all []*region) {
	t.Helper()
	for i, name := range names {
		if all = append(all, start(t, name, 1)); i == 0 {
			all[0].await("REGIONS CREATE "+name, "OK")
		} else {
			all[i].await("REGIONS JOIN "+name+" "+all[0].gate.addr(), "OK")
			all[i].await("DBSIZE", "0")
		}
	}
	all[0].await("REGIONS HOME * ALL", "OK")
	for _, r := range all {
		r.shows("role=active")
	}
	return all
}

// reply returns that to a command.
func (c client) reply(line string) string {
	c.t.Helper()
	c.send(line)
	return c.receive()
}

// insist sends a command until it is executed.
func (c client) insist(line, want string) {
	c.t.Helper()
	got := ""
	until(c.t, line, func() error {
		if got = c.reply(line); strings.HasPrefix(got, "-TRYAGAIN") {
			return errors.New(got)
		}
		return nil
	})
	if got != want {
		c.t.Fatalf("%s: %s, and not %s", line, got, want)
	}
}

// TestAllWrite: a database with data and a copy with other shards become two that write, also while they are cut off, and a third one joins them.
func TestAllWrite(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		eu, us := pair(t, 1, 3)
		us.divide(3)
		a, b := eu.client(0), us.client(1)
		a.must("DEBUG POPULATE 5000", "OK", "SET n 10", "OK", "SADD s old", "1", "RPUSH l old", "1", "REGIONS HOME * ALL", "OK", "FUNCTION LOAD "+library, "lib")
		us.shows("role=active", "home-of-*=ALL")
		b.must("REGIONS", "[name us role active") // This updates the membership on b's node, too.
		eu.shows("only-here=0")
		part(true, eu, us)
		a.must("INCR n", "11", "SET k eu", "OK", "SREM s old", "1", "RPUSH l eu", "2", "DEL key:1 key:2", "2", "HSET h f eu", "1", "REGIONS CONFIRM 1 50", "0")
		b.must("SET key:2 us", "OK", "SET k us", "OK", "HSET h f us", "1", "ONCE id INCRBY once 5", "5", "SET short v PX 100", "OK",
			"MULTI", "OK", "INCRBY n 100", "QUEUED", "SADD s old new", "QUEUED", "LMOVE l other LEFT LEFT", "QUEUED", "INCR m", "QUEUED", "EXEC", "[110 1 old 1]",
			"EVAL return~redis.call('INCRBY',KEYS[1],redis.call('INCR','m')) 1 n", "112")
		token := b.reply("REGIONS TOKEN")
		a.must("INCR m", "1", "REGIONS AWAIT "+token+" 20", "0", "REGIONS AWAIT nothing 20", "-ERR the token is not from this database")
		eu.shows("only-here=8")
		part(false, eu, us)
		a.must("REGIONS AWAIT "+token+" 60000", "1", "MGET n m k key:1 key:2", "[113 3 us nil us]", "SORT s ALPHA", "[new old]", "LRANGE l 0 -1", "[eu]",
			"ONCE id INCRBY once 5", "5", "REGIONS CONFIRM 1 60000", "1")
		b.must("MGET n m once", "[113 3 5]", "REGIONS CONFLICTS 0", "[count 2 lost []]", "SET k again", "OK",
			"REGIONS CONFLICTS", "[count 1 lost [[db 0 key h type hash field f value eu region eu time-ms 1")
		us.await("FCALL_RO get 1 k", "again")
		listener := us.client(2)
		listener.must("SUBSCRIBE news", "[subscribe news 1]")
		eu.shows("us.reached=1")
		if a.must("PUBLISH news hello", "0"); listener.receive() != "[message news hello]" {
			t.Error("another message has come")
		}
		b.send("BLPOP queue 0")
		a.must("RPUSH queue job", "1")
		if got := b.receive(); got != "[queue job]" {
			t.Errorf("the client that waited gets %s", got)
		}
		b.insist("FUNCTION DELETE lib", "OK") // this node may not have heard of the home again yet
		a.must("FCALL_RO get 1 k", "-ERR Function not found")
		asia := start(t, "asia", 1, "--quorate-region", "asia", "--quorate-region-of", us.gate.addr())
		asia.await("INCR n", "114")
		token = b.reply("REGIONS TOKEN")
		us.divide(2)
		asia.await("REGIONS AWAIT "+token+" 1000", "1")
		eu.await("EXISTS short", "0")
		equal(eu, us, asia)
		b.must("FLUSHALL", "OK")
		asia.await("DBSIZE", "0")
		eu.shows("only-here=0", "us.lacks=0", "asia.lacks=0", "us.late-ms=0")
	})
}

// TestStreamOfAll: regions that are cut off add to a stream and read it. A consumer that waits gets what comes below the last ID.
func TestStreamOfAll(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		all := active(t, "eu", "us")
		eu, us := all[0], all[1]
		a, b := eu.client(0), us.client(0)
		a.must("XGROUP CREATE x g $ MKSTREAM", "OK", "REGIONS CONFIRM 1 60000", "1")
		part(true, eu, us)
		a.must("XADD x 9-* f eu", "9-0", "XREADGROUP GROUP g c STREAMS x >", "[[x [[9-0 [f eu]]]]]", "XACK x g 9-0", "1")
		b.must("XADD x 5-* f us", "5-1")
		a.send("XREADGROUP GROUP g c BLOCK 0 STREAMS x >")
		part(false, eu, us)
		if got := a.receive(); got != "[[x [[5-1 [f us]]]]]" {
			t.Errorf("the consumer that waited gets %s", got)
		}
		a.must("XPENDING x g", "[1 5-1 5-1 [[c 1]]]", "XACK x g 5-1", "1", "REGIONS CONFIRM 1 60000", "1")
		b.must("XREADGROUP GROUP g c STREAMS x >", "nil", "XPENDING x g", "[0 ")
		equal(eu, us)
	})
}

// TestPipelinedSwap checks that SWAPDB is refused permanently if it follows another write in a batch.
func TestPipelinedSwap(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := active(t, "eu", "us")[0].client(0)
		for _, line := range []string{"INCR n", "SWAPDB 0 1", "INCR n", "MULTI", "SWAPDB 0 1", "EXEC"} {
			c.Send(words(line)...)
		}
		c.send("INCR n")
		for _, want := range []string{"1", "-ERR SWAPDB", "2", "OK", "QUEUED", "-ERR SWAPDB", "3"} {
			if got := c.receive(); !strings.HasPrefix(got, want) {
				t.Errorf("got %s, want %s", got, want)
			}
		}
	})
}

// TestKeysWithHome: they are linearizable wherever they are used, and wait while their home isn't reached.
func TestKeysWithHome(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		all := active(t, "eu", "us")
		eu, us := all[0], all[1]
		a, b := eu.client(0), us.client(0)
		eu.gate.delay.Store(int64(30 * time.Millisecond))
		us.gate.delay.Store(int64(30 * time.Millisecond))
		b.must("SETRANGE lock:large 12000000 x", "12000001", "SET lock:0 us NX", "OK")
		a.must("REGIONS HOME lock:* eu", "OK", "SET lock:0 eu NX", "nil", "STRLEN lock:large", "12000001")
		eu.gate.delay.Store(0)
		us.gate.delay.Store(0)
		a.must("REGIONS HOME lock:us:* us", "OK", "REGIONS HOME lock:\x01 us", "-ERR a pattern must have", "REGIONS HOME k nowhere", "-ERR there is no region")
		a.must("MULTI", "OK", "SWAPDB 0 1", "QUEUED", "EXEC", "-ERR SWAPDB is not allowed")
		sha := b.reply("SCRIPT LOAD return~redis.call('DEL',KEYS[1])")
		for i := range 20 {
			key := fmt.Sprint([]string{"lock:", "lock:us:"}[i%2], i+1)
			a.must("SET "+key+" eu NX", "OK")
			b.must("GET "+key, "eu", "SET "+key+" us NX", "nil", "EVALSHA "+sha+" 1 "+key, "1")
			a.must("EXISTS "+key, "0")
		}
		b.must("MSET lock:1 a lock:us:1 b", "-ERR The keys have different primary regions", "MSET lock:1 a free b", "OK", "GET free", "b",
			"EVAL return~redis.call('DEL','lock:1') 0", "-ERR Another region is the home",
			"WATCH lock:1", "OK", "GET lock:1", "a", "MULTI", "OK", "SET lock:1 b", "QUEUED", "EXEC", "[OK]", "WATCH lock:1", "OK")
		a.must("SET lock:1 c", "OK")
		b.must("MULTI", "OK", "SET lock:1 d", "QUEUED", "EXEC", "nil", "WATCH free", "OK", "MULTI", "OK", "SET lock:1 d", "QUEUED", "EXEC", "-ERR A transaction that runs in another region")
		for _, line := range []string{"INCR n", "INCR lock:n", "GET n", "GET lock:n", "INCR lock:us:n", "PING"} {
			b.Send(words(line)...)
		}
		if got := strings.Join([]string{b.reply("GET lock:n"), b.receive(), b.receive(), b.receive(), b.receive(), b.receive(), b.receive()}, " "); got != "1 1 1 1 1 PONG 1" {
			t.Errorf("a pipeline gets %s", got)
		}
		equal(eu, us)
		part(true, eu, us)
		us.shows("eu.reached=0")
		b.must("GET lock:1", "-TRYAGAIN The primary region is unreachable", "INCR n", "2", "INCR lock:us:n", "2", "READONLY", "OK", "GET lock:1", "c")
		b.must("REGIONS PROMOTE", "us is the primary region. eu was removed, along with any writes that only it has", "SET lock:1 us XX", "OK")
		us.shows("home-of-lock:*=us", "home-of-*=ALL")
		a.must("INCR n", "2")
		part(false, eu, us)
		eu.shows("role=given-up", "only-here=1")
		a.must("INCR n", "-READONLY", "REGIONS JOIN eu "+us.gate.addr(), "OK")
		eu.await("INCR n", "3")
		a.must("REGIONS HOME * eu", "OK")
		us.shows("role=copy")
		b.must("INCR n", "4", "GET n", "4")
		equal(eu, us)
	})
}

// TestThirdRegion: what a region has told only one other reaches all, while it is cut off from them and when it is lost. Its heir deletes what is due.
func TestThirdRegion(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		all := active(t, "eu", "us", "asia")
		eu, us, asia := all[0], all[1], all[2]
		if err := eu.Terminate(0); err != nil {
			t.Fatal(err)
		}
		asia.client(0).must("INCRBY n 5", "5", "SET session v PX 3000", "OK", "REGIONS CONFIRM 1 60000", "1")
		if err := asia.Kill(0); err != nil {
			t.Fatal(err)
		}
		us.client(0).must("INCR n", "6")
		if err := eu.Restart(0); err != nil {
			t.Fatal(err)
		}
		eu.await("GET n", "6")
		eu.client(0).must("DEL n", "1", "REGIONS REMOVE asia", "OK")
		us.await("DBSIZE", "0")
		us.shows("writes=7") // 4 of clients; eu has ended asia's share and deleted its session, and us has ended its own share
	})
}

// TestRestoredWriter: a region whose files are put back gets what it has lost, and its counts go on from there. If it can't ask, and writes, it is given up.
func TestRestoredWriter(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		all := active(t, "eu", "us")
		eu, us := all[0], all[1]
		us.await("INCR n", "1")
		us.await("SET gone 1", "OK")
		us.await("SET {n}due 1 PX 2000", "OK") // to delete it at the start would be a write in the counter's slot
		putBack := us.backUp()
		us.client(0).must("INCR n", "2", "DEL gone", "1", "REGIONS CONFIRM 1 60000", "1")
		eu.await("DBSIZE", "1")
		putBack()
		us.await("INCRBY n 10", "")
		eu.await("MGET n gone", "[12 nil]")
		equal(eu, us)

		putBack = us.backUp()
		us.client(0).must("INCR n", "13", "REGIONS CONFIRM 1 60000", "1")
		part(true, eu, us)
		putBack()
		us.await("INCRBY n 100", "112")
		part(false, eu, us)
		us.shows("role=given-up")
		eu.await("GET n", "13")
	})
}

// TestRestoredWriterWaits: a region whose files are put back writes only when it has its own writes back. Else it would push in front of them, and give
// an ID of a stream again that lies in the future.
func TestRestoredWriterWaits(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		all := active(t, "eu", "us")
		eu, us := all[0], all[1]
		us.await("XADD {k}stream 99999999999999-1 n 1", "99999999999999-1")
		putBack := us.backUp()
		us.await("RPUSH {k}list first", "1")
		us.client(0).must("XADD {k}stream * n 2", "99999999999999-101", "SETRANGE {k}large 4000000 x", "4000001", "REGIONS CONFIRM 1 60000", "1")
		eu.gate.delay.Store(int64(30 * time.Millisecond)) // the slot takes its time
		putBack()
		us.await("PING", "PONG")
		b := us.client(0)
		b.insist("XADD {k}stream * n 3", "99999999999999-201")
		eu.gate.delay.Store(0)
		b.must("RPUSH {k}list second", "2", "REGIONS CONFIRM 1 60000", "1")
		eu.client(0).must("XLEN {k}stream", "3", "LRANGE {k}list 0 -1", "[first second]")
		equal(eu, us)
	})
}

// TestTokenOfAllShards: a token has arrived when the slowest shard has.
func TestTokenOfAllShards(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		eu, us := pair(t, 3, 1)
		eu.divide(2)
		eu.await("REGIONS HOME * ALL", "OK")
		eu.await("REGIONS CONFIRM 1 60000", "1")
		a, b := eu.client(0), us.client(0)
		eu.gate.delay.Store(int64(20 * time.Millisecond))
		noise := make([]byte, 2<<20)
		if _, err := rand.Read(noise); err != nil {
			t.Fatal(err)
		}
		if _, err := a.Do("SET", "large", string(noise)); err != nil {
			t.Fatal(err)
		}
		b.must("REGIONS AWAIT "+a.reply("REGIONS TOKEN")+" 60000", "1", "EXISTS large", "1")
	})
}
