package moments

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/machines"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/seeds"
	"github.com/quorate/quorate/test/wire"
)

func TestMain(m *testing.M) {
	if err := machines.Private(func() ([]string, error) {
		binary, err := harness.Binary()
		return []string{"QUORATE_BIN=" + binary}, err
	}); err != nil && !errors.Is(err, harness.ErrNoBinary) {
		fmt.Println(err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

const (
	patience = 30 * time.Second
	lists    = 24 // over all shards
	load     = 6 * time.Second
	moments  = 20
)

// write is a transaction that has appended its number to lists.
type write struct {
	number      int
	lists       []int
	sent, acked time.Time // acked is zero where the outcome isn't known
}

// writes are all of them. Safe for concurrent use.
type writes struct {
	mu  sync.Mutex
	all []*write
}

func (w *writes) begin(of []int) *write {
	w.mu.Lock()
	defer w.mu.Unlock()
	one := &write{number: len(w.all), lists: of, sent: time.Now()}
	w.all = append(w.all, one)
	return one
}

func list(n int) string { return "list" + strconv.Itoa(n) }

// client writes until a time, and connects anew when it has lost its node.
func (w *writes) client(ctx context.Context, addr string, r *rand.Rand, until time.Time) {
	var c *wire.Conn
	for time.Now().Before(until) {
		if c == nil {
			var err error
			if c, err = wire.Dial(ctx, addr, patience); err != nil {
				time.Sleep(10 * time.Millisecond)
				continue
			}
		}
		one := w.begin(r.Perm(lists)[:1+r.IntN(3)])
		number := strconv.Itoa(one.number)
		c.Send("MULTI")
		for _, n := range one.lists {
			c.Send("RPUSH", list(n), number)
		}
		c.Send("EXEC")
		var reply wire.Reply
		err := c.Flush()
		for i := 0; i < len(one.lists)+2 && err == nil; i++ {
			reply, err = c.Receive()
		}
		switch {
		case err != nil:
			_ = c.Close() // it broke
			c = nil
		case !reply.IsError():
			w.mu.Lock()
			one.acked = time.Now()
			w.mu.Unlock()
		}
		time.Sleep(time.Duration(r.IntN(8)) * time.Millisecond)
	}
	if c != nil {
		_ = c.Close() // everything was answered
	}
}

// TestAnyMoment has clients write transactions over several shards while these move, and restores many moments of that time: no transaction is
// split, nothing is there that was sent later, and nothing is missing that was answered more than a second earlier.
func TestAnyMoment(t *testing.T) {
	ctx := context.Background()
	dir := filepath.Join(t.TempDir(), "archive")
	c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Args: []string{"--quorate-archive", dir}})
	if err := c.Divide(ctx, 4); err != nil {
		t.Fatal(err)
	}
	seed := seeds.New(t)
	began := time.Now()
	var w writes
	var clients sync.WaitGroup
	for i := range 6 {
		r := rand.New(rand.NewPCG(seed, uint64(i)))
		clients.Go(func() { w.client(ctx, c.Addr(i%c.Len()), r, began.Add(load)) }) // Waited for below.
	}
	time.Sleep(load / 3)
	if err := c.Divide(ctx, 3); err != nil {
		t.Error(err)
	}
	if err := errors.Join(c.Kill(2), c.Restart(2)); err != nil {
		t.Fatal(err)
	}
	clients.Wait()
	ended := time.Now().Add(-time.Second / 2) // where nothing is written moments lie far apart
	waitArchived(t, dir, ended)

	target := harness.New(t, harness.Options{Kind: harness.Quorate{}, Nodes: 1})
	r := rand.New(rand.NewPCG(seed, 99))
	for range moments {
		at := began.Add(time.Duration(r.Int64N(int64(ended.Sub(began)))))
		run(t, "restore", "--from", dir, "--to", target.Addr(0), "--flush", "--at", at.UTC().Format(time.RFC3339Nano))
		if problem := w.wrong(read(t, target.Addr(0)), at); problem != "" {
			t.Errorf("%v after the beginning: %s", at.Sub(began), problem)
		}
	}
	t.Logf("%d transactions in %v", len(w.all), ended.Sub(began))

	before := read(t, c.Addr(0))
	if _, err := wire.Once(ctx, c.Addr(0), patience, "FLUSHALL"); err != nil {
		t.Fatal(err)
	}
	for _, entry := range flushes(t, dir, 3) {
		run(t, "restore", "--from", dir, "--to", target.Addr(0), "--flush", "--verify", "--before", entry)
		if after := read(t, target.Addr(0)); !reflect.DeepEqual(after, before) {
			t.Errorf("before entry %s there was %v, and what came back is %v", entry, before, after)
		}
	}
}

// flushes waits until an archive has a FLUSHALL in so many shards, and returns the entries as restore --before takes them.
func flushes(t *testing.T, dir string, shards int) (entries []string) {
	t.Helper()
	out := ""
	if !poll.Holds(t.Context(), patience, func() bool {
		out, _ = tool("log", "dump", "--archive", dir, "--match", "flushall") // what fails is tried again
		entries = nil
		for line := range strings.Lines(out) {
			var group, index int
			if n, _ := fmt.Sscanf(line, "group=%d index=%d", &group, &index); n == 2 {
				entries = append(entries, fmt.Sprintf("%d:%d", group, index))
			}
		}
		return len(entries) == shards
	}) {
		t.Fatalf("no FLUSHALL of %d shards is in the archive after %v:\n%s", shards, patience, out)
	}
	return entries
}

// run runs one of the program's tools.
func run(t *testing.T, args ...string) string {
	t.Helper()
	out, err := tool(args...)
	if err != nil {
		t.Fatalf("quorate %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

func tool(args ...string) (string, error) {
	binary, err := harness.Binary()
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	out, err := exec.CommandContext(ctx, binary, args...).CombinedOutput()
	return string(out), err
}

// waitArchived waits until a time can be restored.
func waitArchived(t *testing.T, dir string, at time.Time) {
	t.Helper()
	out := ""
	if !poll.Holds(t.Context(), patience, func() bool {
		out, _ = tool("verify", "--from", dir) // what fails is tried again
		for line := range strings.Lines(out) {
			_, to, found := strings.Cut(line, " to ")
			last, err := time.Parse("2006-01-02 15:04:05.000 UTC", strings.TrimSpace(to))
			if found && strings.HasPrefix(line, "can be restored") && err == nil && last.After(at) {
				return true
			}
		}
		return false
	}) {
		t.Fatalf("%v isn't in the archive after %v:\n%s", at.UTC(), patience, out)
	}
}

// read returns what the lists of a server have.
func read(t *testing.T, addr string) (all [lists][]string) {
	t.Helper()
	for n := range lists {
		r, err := wire.Once(context.Background(), addr, patience, "LRANGE", list(n), "0", "-1")
		if err != nil {
			t.Fatal(err)
		}
		all[n] = r.Strings()
	}
	return all
}

// wrong says what isn't as it was at a moment; "": nothing.
func (w *writes) wrong(found [lists][]string, at time.Time) string {
	for _, one := range w.all {
		there := 0
		for _, n := range one.lists {
			if slices.Contains(found[n], strconv.Itoa(one.number)) {
				there++
			}
		}
		switch {
		case there > 0 && there < len(one.lists):
			return fmt.Sprintf("transaction %d is split: %d of %d", one.number, there, len(one.lists))
		case there > 0 && one.sent.After(at):
			return fmt.Sprintf("transaction %d was sent %v later", one.number, one.sent.Sub(at))
		case there == 0 && !one.acked.IsZero() && at.Sub(one.acked) > time.Second:
			return fmt.Sprintf("transaction %d is missing, which was answered %v earlier", one.number, at.Sub(one.acked))
		}
	}
	return ""
}
