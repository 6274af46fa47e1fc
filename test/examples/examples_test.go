package examples

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
)

// TestCoordinationExamples lets all languages compete for the same lock and the same leadership.
// The readers of a capture go through the same failover.
func TestCoordinationExamples(t *testing.T) {
	src, err := filepath.Abs("../../docs/examples")
	must(t, err)
	commands := map[string]commandLine{}
	for name, prepare := range libraries {
		dir := t.TempDir()
		t.Run(name, func(t *testing.T) { commands[name] = prepare(t, src, dir) })
	}
	if len(commands) == 0 {
		t.Skip("no library is available")
	}
	base, err := harness.PagesBase(3)
	flaky.Must(t, err)
	c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Loopback: true, PortBase: base, Args: harness.PagesArg})
	sentinels := strings.Join([]string{c.PagesAddr(0), c.PagesAddr(1), c.PagesAddr(2)}, ",")
	var lockers, candidates, services []program
	for name, command := range commands {
		lockers = append(lockers, start(t, name, sentinels, command("lock"), name))
		candidates = append(candidates, start(t, name, sentinels, command("elect"), name))
		services = append(services, start(t, name, sentinels, command("register"), name))
	}
	readers := startReaders(t, c.Addr(0), sentinels, commands)
	for i := range lockers {
		lockers[i].await("invoice", 1)
		services[i].await("registered", 1)
	}
	leader := awaitLeader(t, candidates)

	db := killPrimary(t, c)
	// The first new line may stem from a reply of the old primary.
	progress := []func(){leader.expect("job", 2)}
	for i := range lockers {
		progress = append(progress, lockers[i].expect("invoice", 2), services[i].expect("renewed", 2))
	}
	for _, wait := range progress {
		wait()
	}
	if lost := printed(slices.Concat(lockers, candidates, services), "lost"); len(lost) > 0 {
		t.Errorf("%d leases were lost in the failover", len(lost))
	}
	if tokens := printed(candidates, "leading"); len(tokens) != 1 {
		t.Errorf("got leaders with the tokens %v, want one", tokens)
	}

	readers.check(db)
	checkRegistrations(t, db, services)
	// Each candidate leads once. The key stays occupied until the deposed leader is gone.
	for range candidates {
		leader = awaitLeader(t, candidates)
		must(t, db.Set(t.Context(), "{scheduler}:leader", "blocked", 0).Err())
		leader.await("lost", 1)
		must(t, leader.Kill())
		must(t, db.Del(t.Context(), "{scheduler}:leader").Err())
	}
	checkRefusals(t, db, lockers)
	checkSequence(t, lockers, "invoice")
	checkSequence(t, candidates, "job")
	readers.checkReset(db)
}

// killPrimary kills the primary and returns a client of another node.
func killPrimary(t *testing.T, c *harness.Cluster) *redis.Client {
	sentinel := redis.NewSentinelClient(&redis.Options{Addr: c.PagesAddr(0)})
	defer sentinel.Close()
	addr, err := sentinel.GetMasterAddrByName(t.Context(), "mymaster").Result()
	must(t, err)
	primary := c.Index(net.JoinHostPort(addr[0], addr[1]))
	must(t, c.Kill(primary))
	db := redis.NewClient(&redis.Options{Addr: c.Addr((primary + 1) % c.Len())})
	t.Cleanup(func() { db.Close() })
	return db
}

// awaitLeader returns a candidate that has scheduled a job and has not stepped down since.
func awaitLeader(t *testing.T, candidates []program) program {
	var i int
	poll.True(t, timeout, "a candidate leads", func() bool {
		i = slices.IndexFunc(candidates, func(p program) bool {
			return len(p.printed("leading")) > len(p.printed("lost")) && len(p.printed("job")) > 0
		})
		return i >= 0
	})
	return candidates[i]
}

// checkRegistrations checks that each record vanishes with its lease, and is then published again.
func checkRegistrations(t *testing.T, db *redis.Client, services []program) {
	expectRecords := func(p program, want int64) {
		t.Helper()
		if got, err := db.Exists(t.Context(), "service:web:{"+p.Name()+"}").Result(); err != nil || got != want {
			t.Errorf("%s has %d records (%v), want %d", p.Name(), got, err, want)
		}
	}
	for _, p := range services {
		expectRecords(p, 1)
		// Overwriting the key ends the lease, and prevents a new one until the key is deleted.
		key := "lease:web:{" + p.Name() + "}"
		must(t, db.Set(t.Context(), key, "blocked", 0).Err())
		expectRecords(p, 0)
		must(t, db.Del(t.Context(), key).Err())
	}
	for _, p := range services {
		p.await("registered", 2)
		expectRecords(p, 1)
	}
}

// checkSequence checks that the programs together have printed 1, 2, 3 and so on, each once.
func checkSequence(t *testing.T, programs []program, word string) {
	// The programs are still running, so a gap can be temporary. A duplicate is permanent.
	poll.NoError(t, timeout, "the numbers have no gap or duplicate", func() error {
		numbers := printed(programs, word)
		for i := range numbers {
			if !slices.Contains(numbers, strconv.Itoa(i+1)) {
				return fmt.Errorf("%s %d is missing from %v", word, i+1, numbers)
			}
		}
		return nil
	})
}

func printed(programs []program, word string) (values []string) {
	for _, p := range programs {
		values = append(values, p.printed(word)...)
	}
	return values
}

// TestGuideQuotesExamples checks that the code in the guide is the code that is tested.
func TestGuideQuotesExamples(t *testing.T) {
	guide, err := os.ReadFile("../../docs/coordination.md")
	must(t, err)
	quotes := regexp.MustCompile("(?s)```python\n(def (\\w+).*?)```").FindAllStringSubmatch(string(guide), -1)
	if len(quotes) == 0 {
		t.Error("the guide quotes no example")
	}
	for _, quote := range quotes {
		source, err := os.ReadFile("../../docs/examples/python/" + quote[2] + ".py")
		must(t, err)
		if !strings.Contains(string(source), quote[1]) {
			t.Errorf("the guide differs from %s.py", quote[2])
		}
	}
}
