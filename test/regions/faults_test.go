package regions

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/simulation"
)

const (
	// large takes more memory than small allows, which leaves 1.5 MB beside what a region takes without data.
	large = "SETRANGE large 5000000 x"
	small = "CONFIG SET maxmemory 4mb"
	// No disk has so much room.
	fullDisk = "CONFIG SET quorate-min-free-bytes 1000000gb"
	roomDisk = "CONFIG SET quorate-min-free-bytes 0"
)

// info returns a number of INFO.
func (r *region) info(field string) int {
	r.t.Helper()
	reply, err := r.ask("INFO everything")
	_, rest, _ := strings.Cut(text(reply), "\n"+field+":")
	value, _, _ := strings.Cut(rest, "\r")
	n, err2 := strconv.Atoi(value)
	if err := errors.Join(err, err2); err != nil {
		r.t.Fatalf("%s of INFO: %v", field, err)
	}
	return n
}

// TestFullCopy: a copy takes what comes whatever its maxmemory is, and only the home's counts for its clients. With a full disk it falls behind, and
// catches up when there is room.
func TestFullCopy(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		eu, us := pair(t, 1, 1)
		home, c := eu.client(0), us.client(0)
		c.must(small, "OK")
		home.must(large, "5000001", "SET k 1", "OK")
		equal(eu, us)
		c.must("INCR k", "2", "MULTI", "OK", "INCR k", "QUEUED", "EXEC", "[3]", "EVAL return~redis.call('INCR',KEYS[1]) 1 k", "4",
			"CONFIG SET maxmemory-policy allkeys-lru", "OK", "INCR k", "5", "DBSIZE", "2", "CONFIG SET maxmemory-policy noeviction", "OK")
		equal(eu, us)

		c.must("REGIONS HOME * us", "OK", "SET new 1", "-OOM")
		home.must("SET new 1", "-OOM", "GET k", "5", "DEL large", "1", "SET new 1", "OK")

		home.must(fullDisk, "OK")
		c.must("INCR k", "6", "DEL new", "1")
		home.must(roomDisk, "OK")
		eu.await("MGET k new", "[6 nil]")
		equal(eu, us)
	})
}

// TestFullWriter: where all write, a region without memory or without room on its disk refuses its own clients. The others go on, and all are equal when
// there is room again.
func TestFullWriter(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		all := active(t, "eu", "us")
		eu, us := all[0], all[1]
		a, b := eu.client(0), us.client(0)
		b.must("INCR n", "1", "SET gone 1", "OK", small, "OK", "REGIONS CONFIRM 1 60000", "1")
		a.must(large, "5000001", "REGIONS CONFIRM 1 60000", "1", "INCR n", "2", "SADD s a", "1", "REGIONS CONFIRM 1 60000", "1")
		b.must("SADD s b", "-OOM", "MULTI", "OK", "SET k us", "-OOM", "EXEC", "-EXECABORT", "GET n", "2", "DEL gone", "1")
		equal(eu, us)
		a.must("EXISTS gone", "0", "DEL large", "1", "REGIONS CONFIRM 1 60000", "1")
		b.must("SADD s b", "1", fullDisk, "OK", "INCR n", "-MISCONF")
		a.must("INCR n", "3", "SREM s a", "1")
		b.must(roomDisk, "OK")
		us.await("GET n", "3")
		b.must("INCR n", "4")
		equal(eu, us)
		a.must("GET n", "4", "SMEMBERS s", "[b]")
	})
}

// TestEvictionEverywhere: where all write, the region with the least memory evicts for all: its own keys and those of others, also after it was cut off.
func TestEvictionEverywhere(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		const keys = 200 // of 20 kB each
		all := active(t, "eu", "us")
		eu, us := all[0], all[1]
		a, b := eu.client(0), us.client(0)
		value := strings.Repeat("v", 20_000)
		write := func(c client, prefix string) {
			t.Helper()
			for i := range keys {
				form := []string{"SET %s%d %s", "HSET %s%d f %s", "RPUSH %s%d %s", "SADD %s%d %s", "ZADD %s%d 1 %s", "SET %s%d %s EX 1000"}[i%6]
				if got := c.reply(fmt.Sprintf(form, prefix, i, value)); got != "OK" && got != "1" {
					t.Fatalf("key %s%d: %s", prefix, i, got)
				}
			}
		}
		settled := func() {
			t.Helper()
			a.must("REGIONS CONFIRM 1 60000", "1")
			until(t, "us is within its limit", func() error {
				if used := us.info("used_memory"); used > 4<<20 {
					return fmt.Errorf("it uses %d bytes", used)
				}
				return nil
			})
			equal(eu, us)
			if left, _ := strconv.Atoi(a.reply("DBSIZE")); left == 0 || left > keys/2 || eu.info("evicted_keys") > 0 {
				t.Fatalf("eu has %d keys, and has evicted %d itself", left, eu.info("evicted_keys"))
			}
		}
		b.must("CONFIG SET maxmemory 4mb maxmemory-policy allkeys-random", "OK")
		write(a, "first")
		settled()
		part(true, eu, us)
		write(a, "both")
		write(b, "both")
		part(false, eu, us)
		settled()
	})
}

// TestWeekAway: regions that were cut off for longer than pieces are kept get the slots that have changed, with what was deleted or has expired.
func TestWeekAway(t *testing.T) {
	t.Parallel()
	needsClocks(t)
	const week = 7 * 24 * time.Hour
	away := func(eu, us *region, meanwhile func()) {
		a := eu.client(0)
		a.must("MSET n 10 gone 1 same 1", "OK", "SADD s a b", "2", "RPUSH l a b", "2", "HSET h a 1 b 2", "2", "SET hour 1 EX 3600", "OK", "SET month 1 EX 2592000", "OK",
			"REGIONS CONFIRM 1 60000", "1")
		part(true, eu, us)
		a.must("INCR n", "11", "DEL gone", "1", "SREM s a", "1", "LPOP l", "a", "HDEL h a", "1", "SET day 1 EX 86400", "OK")
		meanwhile()
		eu.setClock(week)
		us.setClock(week)
		a.must("INCR n", "12", "EXISTS hour day", "0") // with this write the older pieces go
	}
	t.Run("a copy", func(t *testing.T) {
		t.Parallel()
		eu, us := pair(t, 1, 1)
		c := us.client(0)
		away(eu, us, func() { c.must("GET hour", "1") })
		c.must("MGET n gone hour", "[10 1 nil]")
		part(false, eu, us)
		equal(eu, us)
		c.must("MGET n gone same month", "[12 nil 1 1]", "SMEMBERS s", "[b]", "LRANGE l 0 -1", "[b]", "HGETALL h", "[b 2]", "DBSIZE", "6")
		eu.shows("only-here=0", "us.lacks=0")
	})
	t.Run("all write", func(t *testing.T) {
		t.Parallel()
		all := active(t, "eu", "us")
		eu, us := all[0], all[1]
		b := us.client(0)
		away(eu, us, func() {
			b.must("INCRBY n 100", "110", "SADD s c", "1", "RPUSH l c", "3", "HSET h c 3", "1", "DEL same", "1", "SET its 1 EX 60", "OK")
		})
		b.must("INCRBY n 1000", "1110", "EXISTS hour its", "0")
		part(false, eu, us)
		eu.await("GET n", "1112")
		equal(eu, us)
		b.must("MGET n gone same month", "[1112 nil nil 1]", "SORT s ALPHA", "[b c]", "LRANGE l 0 -1", "[b c]", "HMGET h a b c", "[nil 2 3]", "DBSIZE", "5")
		eu.shows("only-here=0", "us.lacks=0")
	})
}

// TestClockAhead: where all write, a region whose clock is an hour ahead hides the keys of others too early, and deletes none. Nor do its writes move
// the others' time on, or win against those that have seen them.
func TestClockAhead(t *testing.T) {
	t.Parallel()
	needsClocks(t)
	all := active(t, "eu", "us")
	eu, us := all[0], all[1]
	a, b := eu.client(0), us.client(0)
	a.must("SET before v EX 600", "OK", "HSET hash f v", "1", "EXPIRE hash 600", "1", "INCR count", "1", "EXPIRE count 600", "1", "REGIONS CONFIRM 1 60000", "1")
	us.setClock(time.Hour)
	a.must("SET after v EX 600", "OK", "REGIONS CONFIRM 1 60000", "1")
	b.must("MGET before after count", "[nil nil nil]", "HGETALL hash", "[]", "KEYS *", "[]", "RANDOMKEY", "nil",
		"MULTI", "OK", "GET before", "QUEUED", "SET k us", "QUEUED", "EXEC", "[nil OK]",
		"EXPIRE before 6000", "0", "GETEX after PERSIST", "nil", "SET count 5 XX", "nil", "HDEL hash other", "0",
		"SET own v PX 1", "OK", "REGIONS CONFIRM 1 60000", "1")
	eu.await("EXISTS own", "0") // only us can have deleted it: so it has looked for keys that are over
	a.must("MGET before after count k", "[v v 1 us]", "HGET hash f", "v", "SET k eu", "OK", "EXISTS before after count hash", "4")
	us.await("GET k", "eu")

	eu.setClock(time.Hour)
	us.await("DBSIZE", "1")
	equal(eu, us)
}

// TestLoneServers: two servers on one machine that were never told their addresses reach each other in both directions.
func TestLoneServers(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		lone := func(name string) *region {
			return &region{t: t, name: name, Cluster: harness.New(t, harness.Options{Kind: answering{}, Nodes: 1, Args: []string{"--quorate-region-secret", secret}})}
		}
		eu, us := lone("eu"), lone("us")
		eu.await("REGIONS CREATE eu", "OK")
		us.await("REGIONS JOIN us "+eu.Addr(0), "OK")
		eu.shows("us.reached=1", "us.addresses="+us.Addr(0))
		us.shows("eu.reached=1", "eu.addresses="+eu.Addr(0))
		eu.await("REGIONS HOME * us", "OK")
		eu.client(0).insist("SET k v", "OK")
		us.client(0).must("GET k", "v")
	})
}

// TestMigrate: keys are moved to another server only by a region that writes all of them by itself. Any region can copy them, wherever they have their home.
func TestMigrate(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		const refused = "-ERR MIGRATE without COPY is not allowed"
		eu, us := pair(t, 1, 1)
		target := start(t, "target", 1)
		host, port, _ := net.SplitHostPort(target.Addr(0))
		a, b, there := eu.client(0), us.client(0), target.client(0)
		migrate := func(c client, keys, option, want string) {
			t.Helper()
			reply, err := c.Do(append([]string{"MIGRATE", host, port, "", "0", "60000"}, words(option+" KEYS "+keys)...)...)
			if got := text(reply); !strings.HasPrefix(got, want) {
				t.Fatalf("MIGRATE %s of %s: %s, and not %s: %v", option, keys, got, want, err)
			}
		}
		a.must("MSET moved 1 free 2 eu:k 3 us:k 4", "OK", "REGIONS CONFIRM 1 60000", "1")
		migrate(b, "moved", "", refused)
		there.must("DBSIZE", "0")
		migrate(b, "moved", "COPY", "OK")
		migrate(a, "moved", "REPLACE", "OK")
		there.must("GET moved", "1", "FLUSHALL", "OK")
		us.await("EXISTS moved", "0")

		a.must("REGIONS HOME * ALL", "OK", "REGIONS HOME eu:* eu", "OK", "REGIONS HOME us:* us", "OK")
		for _, c := range []client{a, b} {
			migrate(c, "free", "", refused)
			migrate(c, "free eu:k us:k", "", refused)
			there.must("DBSIZE", "0")
			migrate(c, "free eu:k none us:k", "COPY", "OK")
			there.must("MGET free eu:k us:k", "[2 3 4]", "FLUSHALL", "OK")
			c.must("EXISTS free", "1", "EXISTS eu:k", "1", "EXISTS us:k", "1")
		}
	})
}
