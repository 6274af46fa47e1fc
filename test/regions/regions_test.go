package regions

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/simulation"
)

const library = "#!lua~name=lib|redis.register_function{function_name='get',callback=function(k)return~redis.call('GET',k[1])end,flags={'no-writes'}}"

// TestCopy: a database that has data gets a copy by directives, whose clients can do what those of the home can.
func TestCopy(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		eu := start(t, "eu", 1)
		home := eu.client(0)
		home.must("REGIONS", "nil", "DEBUG POPULATE 20000", "OK", "FUNCTION LOAD "+library, "lib", "CONFIG SET quorate-region eu", "OK")
		eu.shows("role=home", "only-here=0")
		us := start(t, "us", 3, "--quorate-region", "us", "--quorate-region-of", eu.gate.addr())
		us.await("DBSIZE", "20000")
		us.divide(2)
		c, other := us.client(0), us.client(1)
		c.must("FCALL_RO get 1 key:7", "value:7", "SET k 1", "OK")
		other.must("GET k", "1", "MULTI", "OK", "INCR k", "QUEUED", "SELECT 1", "QUEUED", "RPUSH l a b", "QUEUED", "EXEC", "[2 OK 2]", "LRANGE l 0 -1", "[a b]", "SELECT 0", "OK")
		c.must("WATCH k", "OK", "GET k", "2", "MULTI", "OK", "SET k 3", "QUEUED", "EXEC", "[OK]", "WATCH k", "OK")
		home.must("INCR k", "4")
		c.must("MULTI", "OK", "SET k 0", "QUEUED", "EXEC", "nil", "ONCE id INCR k", "5", "ONCE id INCR k", "5", "BLPOP queue 0.05", "nil", "SWAPDB 0 1", "-ERR SWAPDB is not allowed in a database")
		c.send("BLMOVE queue done LEFT LEFT 0")
		until(t, "a client waits at the home", func() error {
			if info, _ := eu.ask("INFO clients"); !strings.Contains(text(info), "total_blocking_keys:1") {
				return fmt.Errorf("%s", text(info))
			}
			return nil
		})
		other.must("RPUSH queue job", "1")
		if got := c.receive(); got != "job" {
			t.Errorf("the client that waited gets %s", got)
		}
		other.must("ACL SETUSER ann on nopass +@all -del allkeys", "OK", "AUTH ann any", "OK",
			"EVAL return~redis.call('DEL',KEYS[1]) 1 k", "-ERR The user executing the script can't run", "EVAL return~redis.call('INCR',KEYS[1]) 1 k", "6")
		for i := range 100 {
			c.Send("RPUSH", "pipe", fmt.Sprint(i))
		}
		c.send("LLEN pipe")
		for i := range 101 {
			if got := c.receive(); got != fmt.Sprint(min(i+1, 100)) {
				t.Fatalf("reply %d of a pipeline is %s", i, got)
			}
		}
		home.must("SET short v PX 50", "OK", "SETRANGE large 12000000 x", "12000001", "RENAME large other", "OK", "FUNCTION DELETE lib", "OK")
		us.await("FUNCTION LIST", "[]")
		eu.await("EXISTS short", "0")
		equal(eu, us)
		eu.shows("only-here=0", "us.role=copy", "us.lacks=0", "us.late-ms=0", "us.reached=1")
		c.must("FLUSHALL", "OK", "DBSIZE", "0", "REGIONS HOME * us", "OK", "ONCE id INCR k", "5")
		home.must("SET k there", "OK", "GET k", "there", "REGIONS LEAVE", "-ERR there are other regions")
		us.shows("role=home", "eu.role=copy", "eu.lacks=0")
		equal(eu, us)
	})
}

// TestPromotion: a copy that is cut off says what it lacks, takes over, and the former home steps aside as soon as it hears of that.
func TestPromotion(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		eu, us := pair(t, 1, 1)
		home, c := eu.client(0), us.client(0)
		home.must("MSET a 1 b 2 gone 3", "OK")
		eu.shows("only-here=0")
		part(true, eu, us)
		home.must("DEL gone", "1", "INCR a", "2")
		eu.shows("only-here=2", "us.lacks=2", "us.reached=0")
		us.shows("eu.reached=0")
		c.must("GET a", "1", "SET a 5", "-TRYAGAIN The primary region is unreachable")
		if late := us.number("us.late-ms"); late < 1000 {
			t.Errorf("the copy is %d ms late", late)
		}
		part(false, eu, us)
		equal(eu, us)

		eu.shows("only-here=0", "us.reached=1")
		part(true, eu, us)
		home.must("INCR a", "3", "INCR a", "4", "SET only here", "OK")
		c.must("REGIONS PROMOTE", "us is the primary region. eu was removed, along with any writes that only it has. All writes acknowledged before 2", "INCR a", "3")
		part(false, eu, us)
		eu.shows("role=given-up", "only-here=3", "home=us")
		home.must("SET a 0", "-READONLY This region was removed", "GET only", "here", "REGIONS PROMOTE", "-ERR this region was removed", "REGIONS JOIN eu "+us.gate.addr(), "OK")
		eu.await("EXISTS only", "0")
		home.must("INCR a", "4")
		equal(eu, us)
		aside, _ := filepath.Glob(filepath.Join(eu.Node(0).Dir(), "given-up-eu-*.rdb"))
		if len(aside) != 1 {
			t.Fatalf("aside lie %q", aside)
		}
		if file, err := os.ReadFile(aside[0]); err != nil || !strings.Contains(string(file), "\x04only\x04here") {
			t.Errorf("the file has %q: %v", file, err)
		}
		c.must("REGIONS REMOVE eu", "OK", "REGIONS LEAVE", "OK", "REGIONS", "nil", "SWAPDB 0 1", "OK")
	})
}

// TestBothPromoted: two that have given each other up meet again, and one steps aside.
func TestBothPromoted(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		eu, us := pair(t, 1, 1)
		eu.shows("us.reached=1")
		part(true, eu, us)
		home, c := eu.client(0), us.client(0)
		home.send("REGIONS PROMOTE")
		c.must("REGIONS PROMOTE", "us is the primary region. eu was removed")
		if got := home.receive(); got != "eu is the primary region. us was removed." {
			t.Fatal(got)
		}
		home.must("SET k eu", "OK")
		part(false, eu, us)
		eu.shows("role=given-up", "only-here=1", "home=us")
	})
}

// TestHeirWaits: what a lost home has told only one copy, the other one has before it writes.
func TestHeirWaits(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		eu, us := pair(t, 1, 1)
		asia := start(t, "asia", 1)
		asia.client(0).must("REGIONS JOIN asia "+us.gate.addr(), "OK")
		asia.await("DBSIZE", "0")
		us.shows("asia.reached=1")
		if err := us.Terminate(0); err != nil {
			t.Fatal(err)
		}
		eu.client(0).must("SET lock first NX", "OK", "SETRANGE large 9000000 x", "9000001")
		asia.await("STRLEN large", "9000001")
		asia.await("GET lock", "first")
		asia.gate.delay.Store(int64(5e6))
		if err := eu.Kill(0); err != nil {
			t.Fatal(err)
		}
		if err := us.Restart(0); err != nil {
			t.Fatal(err)
		}
		us.await("REGIONS PROMOTE", "us is the primary region. eu was removed")
		us.await("SET lock second NX", "") // It gets TRYAGAIN if fetching takes over five seconds.
		us.client(0).must("GET lock", "first", "STRLEN large", "9000001")
		asia.shows("us.reached=1") // Its heartbeats failed while us was down.
		asia.client(0).must("DEL lock", "1")
		equal(us, asia)
	})
}

// backUp copies the files of a region with one node, and returns what puts them back. It returns when the node answers again.
func (r *region) backUp() (putBack func()) {
	backup, dir := r.t.TempDir(), r.Node(0).Dir()
	stopped := func(do func() error) {
		r.t.Helper()
		if err := errors.Join(r.Terminate(0), do(), r.Restart(0), r.WaitReady(context.Background())); err != nil {
			r.t.Fatal(err)
		}
	}
	stopped(func() error { return os.CopyFS(backup, os.DirFS(dir)) })
	return func() {
		stopped(func() error { return errors.Join(os.RemoveAll(dir), os.CopyFS(dir, os.DirFS(backup))) })
	}
}

// TestRestoredHome: a home whose files are put back from a backup finds out before it writes, and gets what the copy has.
func TestRestoredHome(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		eu, us := pair(t, 1, 1)
		eu.await("SET old 1", "OK")
		putBack := eu.backUp()
		eu.await("MSET old 2 new 3", "OK")
		us.await("MGET old new", "[2 3]")
		eu.gate.delay.Store(int64(50 * time.Millisecond)) // else the copy may be faster than the client
		putBack()
		eu.await("APPEND old 0", "2")
		eu.gate.delay.Store(0)
		us.await("MGET old new", "[20 3]")
		putBack() // to before the life that it has got then
		eu.await("APPEND old 0", "3")
		equal(eu, us)
	})
}

// TestRestoredHomeHearsNews: so it does if the answer that has the copy's figures changes the roster, too.
func TestRestoredHomeHearsNews(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		eu, us := pair(t, 1, 1)
		putBack := eu.backUp()
		addresses := us.gate.addr() + " " + us.Addr(0)
		us.await("CONFIG SET quorate-region-addresses "+strings.ReplaceAll(addresses, " ", "~"), "OK")
		eu.await("SET k 1", "OK")
		eu.await("REGIONS CONFIRM 1 60000", "1")
		eu.gate.delay.Store(int64(300 * time.Millisecond)) // else the copy may be faster than the client
		us.gate.delay.Store(int64(30 * time.Millisecond))
		putBack()
		eu.await("APPEND k 0", "")
		eu.gate.delay.Store(0)
		us.await("STRLEN k", "2")
	})
}

// TestRestoredFormerHome: a region that is put back to when it was the home doesn't grant the lock that another one holds.
func TestRestoredFormerHome(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		eu, us := pair(t, 1, 1)
		putBack := eu.backUp()
		us.await("REGIONS HOME * us", "OK")
		us.await("SET lock first NX", "OK")
		putBack()
		eu.await("SET lock second NX", "nil")
		eu.shows("role=copy", "home=us")
		equal(eu, us)
	})
}

// TestStrangers: without the secret nobody gets anything, and what can't be a region is told why.
func TestStrangers(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		eu := start(t, "eu", 1, "--databases", "4")
		home := eu.client(0)
		home.must("REGIONS PROMOTE", "-ERR this database has no regions", "REGIONS CREATE no~name", "-ERR a region name must", "REGIONS CREATE eu", "OK",
			"REGIONS CREATE eu", "-ERR this database is already region eu", "SET k v", "OK", "CONFIG SET requirepass for-clients", "OK", "CONFIG SET quorate-region-secret short", "-ERR")
		eu.client(0).must("REGIONS", "-NOAUTH", "REGIONS CALL ask any", "-NOAUTH regions must authenticate")
		eu.client(0).must("REGIONS LINK 1 "+strings.Repeat("n", 24), "", "GET k", "-NOAUTH", "REGIONS CALL ask any", "-NOAUTH regions must authenticate")
		eu.client(0).must("REGIONS LINK 1 "+strings.Repeat("n", 24), "", "REGIONS LINK 1 "+strings.Repeat("p", 32), "-NOAUTH regions must authenticate")
		other, join := start(t, "other", 1), "REGIONS JOIN us "+eu.gate.addr()
		other.client(0).must(join, "-ERR "+eu.gate.addr()+": the regions have 4 databases", "SET k v", "OK", join, "-ERR a new region must be empty")
		us := start(t, "us", 1, "--databases", "4")
		us.client(0).must("CONFIG SET quorate-region-secret another~secret~altogether", "OK", join, "-ERR "+eu.gate.addr()+": NOAUTH", "CONFIG SET quorate-region-secret "+strings.ReplaceAll(secret, " ", "~"), "OK",
			"REGIONS JOIN eu "+eu.gate.addr(), "-ERR "+eu.gate.addr()+": region eu already exists", join, "OK")
		us.await("GET k", "v")
		us.client(0).must("REPLICAOF 127.0.0.1 1", "-ERR")
	})
}
