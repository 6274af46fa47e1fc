package plain

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// This is the high availability exercise of the Redis course: a primary, a replica and three
// Sentinels. The configuration files are verbatim except for the ports, because tests run in
// parallel.

// exercise holds the servers of the Sentinel exercise.
type exercise struct {
	t         *testing.T
	primary   *harness.Process // port 6379
	replica   *harness.Process // port 6380
	sentinels []*harness.Process
	ports     map[string]int // maps the course's ports to the actual ones
}

const exercisePassword = "a_strong_password"

func startWithSentinels(t *testing.T) *exercise {
	t.Helper()
	free, err := harness.FreePorts(5, 0)
	e2e.Must(t, err)
	e := &exercise{t: t, ports: map[string]int{"6379": free[0], "6380": free[1], "5000": free[2], "5001": free[3], "5002": free[4]}}
	e.primary = e.start("primary.conf", "port 6379\nrequirepass a_strong_password\nmasterauth a_strong_password\n", "--enable-debug-command", "yes")
	e2e.Eventually(t, "the primary serves", func() error { return e2e.ErrorOf(e.data("6379", "PING")) })
	e.replica = e.start("replica.conf", "port 6380\nreplicaof 127.0.0.1 6379\nrequirepass a_strong_password\nmasterauth a_strong_password\n", "--enable-debug-command", "yes")
	e2e.Eventually(t, "the replica has joined the primary", func() error {
		r, err := e.data("6380", "INFO", "replication")
		if err == nil && !strings.Contains(string(r.Str), "master_link_status:up") {
			err = fmt.Errorf("%q", r.Str)
		}
		return err
	})
	for i, port := range []string{"5000", "5001", "5002"} {
		e.sentinels = append(e.sentinels, e.start(fmt.Sprintf("sentinel%d.conf", i+1), "port "+port+`
sentinel monitor myprimary 127.0.0.1 6379 2
sentinel down-after-milliseconds myprimary 5000
sentinel failover-timeout myprimary 60000
sentinel auth-pass myprimary a_strong_password
`, "--sentinel"))
	}
	for _, port := range []string{"5000", "5001", "5002"} {
		e2e.Eventually(t, "the Sentinels know each other and the replica", func() error {
			f, err := e.master(port)
			if err == nil && (f["num-slaves"] != "1" || f["num-other-sentinels"] != "2" || f["flags"] != "master") {
				err = fmt.Errorf("%v", f)
			}
			return err
		})
	}
	e.ready()
	e.awaitVoters(5) // A failover is possible before the last Sentinel has its vote.
	return e
}

// awaitVoters waits until the original primary reports a complete server with that many voters.
func (e *exercise) awaitVoters(voters int) {
	e.t.Helper()
	e2e.Eventually(e.t, fmt.Sprintf("%d nodes vote", voters), func() error {
		r, err := e.data("6379", "INFO", "quorate")
		info := string(r.Str)
		if err == nil && (e2e.InfoField(info, "voters") != strconv.Itoa(voters) || e2e.InfoField(info, "cluster_complete") != "yes") {
			err = errors.New(info)
		}
		return err
	})
}

// start starts a server with a configuration file, after substituting the actual ports.
func (e *exercise) start(file, conf string, args ...string) *harness.Process {
	e.t.Helper()
	dir := e.t.TempDir()
	for printed, port := range e.ports {
		for _, before := range []string{"port ", "127.0.0.1 "} {
			conf = strings.ReplaceAll(conf, before+printed, before+strconv.Itoa(port))
		}
	}
	e2e.Must(e.t, os.WriteFile(filepath.Join(dir, file), []byte(conf), 0o600))
	return e2e.StartIn(e.t, dir, append([]string{"./" + file}, args...))
}

func (e *exercise) addr(port string) string { return harness.Addr(e.ports[port]) }

// data sends an authenticated command to the primary or the replica.
func (e *exercise) data(port string, args ...string) (wire.Reply, error) {
	ctx, cancel := context.WithTimeout(context.Background(), e2e.ReplyTimeout)
	defer cancel()
	conn, err := wire.Dial(ctx, e.addr(port), e2e.ReplyTimeout)
	if err != nil {
		return wire.Reply{}, err
	}
	defer conn.Close()
	if _, err := conn.Do("AUTH", exercisePassword); err != nil {
		return wire.Reply{}, err
	}
	r, err := conn.Do(args...)
	if err == nil && r.IsError() {
		err = fmt.Errorf("%s: %s", args[0], r.Str)
	}
	return r, err
}

// master returns the fields of SENTINEL MASTER myprimary.
func (e *exercise) master(port string) (map[string]string, error) {
	r, err := e2e.Ask(e.addr(port), "SENTINEL", "MASTER", "myprimary")
	return fieldsOf(r), err
}

func fieldsOf(r wire.Reply) map[string]string {
	f := map[string]string{}
	for words := range slices.Chunk(r.Strings(), 2) {
		if len(words) == 2 {
			f[words[0]] = words[1]
		}
	}
	return f
}

// ready waits until a Sentinel reports that a failover is possible.
func (e *exercise) ready() {
	e.t.Helper()
	e2e.Eventually(e.t, "there is a quorum without the master", func() error {
		r, err := e2e.Ask(e.addr("5000"), "SENTINEL", "CKQUORUM", "myprimary")
		if err == nil && string(r.Str) != "OK 3 usable Sentinels. Quorum and failover authorization can be reached" {
			err = fmt.Errorf("%q", r.Raw)
		}
		return err
	})
}

// await waits until a Sentinel names a server as the master, and returns how long that took.
func (e *exercise) await(sentinel, master string) time.Duration {
	e.t.Helper()
	began := time.Now()
	e2e.Eventually(e.t, "the Sentinel at "+sentinel+" names "+master, func() error {
		r, err := e2e.Ask(e.addr(sentinel), "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "myprimary")
		if got := strings.Join(r.Strings(), ":"); err == nil && got != e.addr(master) {
			err = fmt.Errorf("it names %q", got)
		}
		return err
	})
	return time.Since(began)
}

// configured is the down-after-milliseconds setting of the configuration files.
const configured = 5 * time.Second

// TestCourseSentinel runs the exercise with a client that finds the primary through the Sentinels.
func TestCourseSentinel(t *testing.T) {
	t.Parallel()
	e := startWithSentinels(t) // H11

	// H12
	f, err := e.master("5000")
	e2e.Must(t, err)
	for name, want := range map[string]string{"name": "myprimary", "ip": "127.0.0.1", "port": strconv.Itoa(e.ports["6379"]), "quorum": "2",
		"down-after-milliseconds": "5000", "failover-timeout": "60000", "parallel-syncs": "1"} {
		if f[name] != want {
			t.Errorf("SENTINEL MASTER: %s is %q, want %q", name, f[name], want)
		}
	}
	if r := e2e.Reply(t, e.addr("5000"), "SENTINEL", "REPLICAS", "myprimary"); len(r.Elems) != 1 || fieldsOf(r.Elems[0])["name"] != e.addr("6380") || fieldsOf(r.Elems[0])["flags"] != "slave" {
		t.Errorf("SENTINEL REPLICAS: %q", r.Raw)
	}
	others := map[string]bool{}
	for _, one := range e2e.Reply(t, e.addr("5000"), "SENTINEL", "SENTINELS", "myprimary").Elems {
		others[fieldsOf(one)["port"]] = true
	}
	if len(others) != 2 || !others[strconv.Itoa(e.ports["5001"])] || !others[strconv.Itoa(e.ports["5002"])] {
		t.Errorf("SENTINEL SENTINELS: %v", others)
	}
	e.await("5000", "6379")

	// H14
	client := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "myprimary", Password: exercisePassword, MaxRetries: 10,
		SentinelAddrs: []string{e.addr("5000"), e.addr("5001"), e.addr("5002")}})
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 2*e2e.Timeout)
	defer cancel()
	e2e.Must(t, client.Set(ctx, "k", "before", 0).Err())
	ear, err := wire.Dial(ctx, e.addr("5001"), e2e.Timeout)
	e2e.Must(t, err)
	defer ear.Close()
	e2e.Must(t, e2e.ErrorOf(ear.Do("PSUBSCRIBE", "*")))

	// H13, both ways
	go func() { _, _ = e.data("6379", "DEBUG", "sleep", "30") }() // it is killed before it wakes up
	if took := e.await("5002", "6380"); took >= configured {
		flaky.Errorf(t, "the replica took over after %v", took)
	}
	switched := fmt.Sprintf("myprimary 127.0.0.1 %d 127.0.0.1 %d", e.ports["6379"], e.ports["6380"])
	if text := event(t, ear, "+switch-master", "myprimary"); text != switched {
		t.Errorf("+switch-master %s, want %s", text, switched)
	}
	if got, err := client.Get(ctx, "k").Result(); err != nil || got != "before" {
		t.Errorf("the client reads %q: %v", got, err)
	}
	e2e.Must(t, client.Set(ctx, "k", "between", 0).Err())
	stays, err := wire.Dial(ctx, e.addr("6380"), e2e.Timeout)
	e2e.Must(t, err)
	defer stays.Close()
	e2e.Must(t, e2e.ErrorOf(stays.Do("AUTH", exercisePassword)))
	e.await("5000", "6380") // A Sentinel asks the server that it knows as the primary to hand over.
	if r := e2e.Reply(t, e.addr("5000"), "SENTINEL", "FAILOVER", "myprimary"); string(r.Raw) != "+OK\r\n" {
		t.Errorf("SENTINEL FAILOVER: %q", r.Raw)
	}
	e.await("5000", "6379")
	e2e.Must(t, e2e.ErrorOf(e.data("6379", "SET", "k", "at once")))
	refused := 0
	e2e.Eventually(t, "the former master closes the connections of its clients", func() error {
		r, err := stays.Do("SET", "k", "still there")
		if err != nil {
			return nil
		}
		if r.IsError() {
			refused++
		}
		return e2e.ErrNotYet
	})
	if refused > 1 {
		t.Errorf("a client that stays got READONLY %d times", refused)
	}
	// A Sentinel reports the failure only if it has seen this server as the primary.
	e.await("5001", "6379")
	e.ready()
	e2e.Must(t, client.Set(ctx, "k", "last", 0).Err())
	e2e.Must(t, e.primary.Kill())
	if took := e.await("5000", "6380"); took >= configured {
		flaky.Errorf(t, "the replica took over after %v", took)
	}
	if text := event(t, ear, "+odown", "master"); !strings.HasPrefix(text, fmt.Sprintf("master myprimary 127.0.0.1 %d #quorum ", e.ports["6379"])) {
		t.Errorf("+odown %s", text)
	}
	if got, err := client.Get(ctx, "k").Result(); err != nil || got != "last" {
		t.Errorf("the client reads %q: %v", got, err)
	}

	// H15: one of three Sentinels cannot decide anything.
	e2e.Must(t, e.sentinels[1].Kill())
	e2e.Must(t, e.sentinels[2].Kill())
	if _, err := e2e.Ask(e.addr("5000"), "SENTINEL", "CKQUORUM", "myprimary"); err == nil || !strings.Contains(err.Error(), "NOQUORUM 1 usable Sentinels.") {
		t.Errorf("CKQUORUM: %v", err)
	}
}

// TestCourseSentinelMinority checks that no failover happens while two of three Sentinels are down
// (H15).
func TestCourseSentinelMinority(t *testing.T) {
	e2e.LongOnly(t)
	t.Parallel()
	e := startWithSentinels(t)
	e2e.Must(t, e2e.ErrorOf(e.data("6379", "SET", "k", "v")))
	e2e.Must(t, e.sentinels[0].Kill())
	e2e.Must(t, e.sentinels[1].Kill())
	if _, err := e2e.Ask(e.addr("5002"), "SENTINEL", "CKQUORUM", "myprimary"); err == nil || !strings.Contains(err.Error(), "NOQUORUM 1 usable Sentinels.") {
		t.Errorf("CKQUORUM: %v", err)
	}
	e2e.Must(t, e2e.ErrorOf(e.data("6379", "SET", "k", "w")))
	e2e.Must(t, e.primary.Kill())
	e2e.Eventually(t, "the Sentinel that is left sees that the primary is down", func() error {
		f, err := e.master("5002")
		if err == nil && !strings.HasPrefix(f["flags"], "s_down,master") {
			err = fmt.Errorf("%v", f)
		}
		return err
	})
	e.await("5002", "6379")
	if r, err := e.data("6380", "SET", "k", "x"); err == nil {
		t.Errorf("the replica takes a write: %q", r.Raw)
	}

	// With a second Sentinel there is a majority again, and nothing is lost.
	e2e.Must(t, e.sentinels[0].Start())
	e.await("5002", "6380")
	e2e.Eventually(t, "the replica serves", func() error {
		r, err := e.data("6380", "GET", "k")
		if err == nil && string(r.Str) != "w" {
			err = fmt.Errorf("%q", r.Raw)
		}
		return err
	})

	// The former primary comes back as a replica.
	e2e.Must(t, e.primary.Start())
	for port, want := range map[string]string{"6379": "slave", "6380": "master"} {
		e2e.Eventually(t, "the roles have changed", func() error {
			r, err := e.data(port, "ROLE")
			if err == nil && string(r.Elems[0].Str) != want {
				err = fmt.Errorf("%s is %q, want %s", port, r.Raw, want)
			}
			return err
		})
	}
	e2e.Eventually(t, "only the new primary takes writes", func() error {
		if _, err := e.data("6379", "SET", "k", "x"); err == nil || !strings.Contains(err.Error(), "READONLY") {
			return fmt.Errorf("the former one answers %v", err)
		}
		return e2e.ErrorOf(e.data("6380", "SET", "k", "y"))
	})
}
