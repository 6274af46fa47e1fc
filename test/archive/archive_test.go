package archive

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/node/offline"
	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/wire"
)

const patience = time.Minute

func ask(addr string, args ...string) (string, error) {
	r, err := wire.Once(context.Background(), addr, 5*time.Second, args...)
	return string(r.Str), err
}

func eventually(t *testing.T, what string, check func() error) {
	t.Helper()
	poll.NoError(t, patience, what, check)
}

// writer writes one key after the other until it is stopped, and notes those that were acknowledged.
type writer struct {
	count atomic.Int64
	mu    sync.Mutex
	acked map[string][2]int64 // by key: when it was sent, and acknowledged, Unix ms
}

func (w *writer) run(c *harness.Cluster, number int, stop <-chan struct{}) {
	for i := 0; ; i++ {
		select {
		case <-stop:
			return
		default:
		}
		key := fmt.Sprintf("key:%d:%d.", number, i)
		sent := time.Now().UnixMilli()
		if text, err := ask(c.Addr((number+i/50)%c.Len()), "SET", key, strings.Repeat("v", i%100)); err == nil && text == "OK" {
			w.mu.Lock()
			w.acked[key] = [2]int64{sent, time.Now().UnixMilli()}
			w.mu.Unlock()
			w.count.Add(1)
		}
	}
}

// leader returns which node leads, -1 if none says so.
func leader(c *harness.Cluster) int {
	for i := range c.Len() {
		if text, err := ask(c.Addr(i), "INFO", "replication"); err == nil && strings.Contains(text, "quorate_role:leader") {
			return i
		}
	}
	return -1
}

// read returns the entries of a group that an archive has, by index, and its moments. Of two files with one entry the one of the higher term counts.
func read(dir string, group uint32) (all map[uint64]archive.Record, moments []archive.Record, err error) {
	all = map[uint64]archive.Record{}
	terms := map[uint64]uint64{}
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, nil, err
	}
	for _, f := range files {
		name, ok := archive.ParseName(f.Name())
		if !ok || name.Kind != archive.Log || name.Group != group {
			continue
		}
		text, err := os.ReadFile(filepath.Join(dir, f.Name()))
		if err != nil {
			return nil, nil, err
		}
		r, err := archive.NewReader(bytes.NewReader(text))
		if err != nil {
			return nil, nil, fmt.Errorf("%s: %w", f.Name(), err)
		}
		for {
			one, err := r.Next()
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				return nil, nil, fmt.Errorf("%s: %w", f.Name(), err)
			}
			if one.At != 0 {
				moments = append(moments, one)
			} else if one.Data = bytes.Clone(one.Data); name.Term >= terms[one.Index] {
				all[one.Index], terms[one.Index] = one, name.Term
			}
		}
		r.Close()
	}
	slices.SortFunc(moments, func(a, b archive.Record) int { return cmp.Compare(a.At, b.At) })
	return all, moments, nil
}

var keys = regexp.MustCompile(`key:\d+:\d+\.`)

// TestLeadersDie kills the leader twice while clients write. Every write that was acknowledged is in the archive, and each entry there is that of the
// log.
func TestLeadersDie(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "archive")
	c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Loopback: true, Args: []string{"--quorate-archive", dir}})
	w := writer{acked: map[string][2]int64{}}
	stop := make(chan struct{})
	var writing sync.WaitGroup
	for i := range 4 {
		writing.Go(func() { w.run(c, i, stop) })
	}
	more := func(n int64) {
		t.Helper()
		from := w.count.Load()
		eventually(t, "clients write", func() error {
			if done := w.count.Load() - from; done < n {
				return fmt.Errorf("%d of %d", done, n)
			}
			return nil
		})
	}
	for range 2 {
		more(300)
		dead := -1
		eventually(t, "a node leads", func() error {
			if dead = leader(c); dead < 0 {
				return errors.New("none")
			}
			return nil
		})
		if err := c.Kill(dead); err != nil {
			t.Fatal(err)
		}
		more(300)
		if err := c.Restart(dead); err != nil {
			t.Fatal(err)
		}
		// Two leaders that die within two seconds take the moments between them along.
		restarted := time.Now().UnixMilli()
		eventually(t, "the archive has what was written since", func() error {
			if _, moments, err := read(dir, 1); err != nil || len(moments) == 0 || moments[len(moments)-1].At < restarted {
				return fmt.Errorf("%d moments, %w", len(moments), err)
			}
			return nil
		})
	}
	close(stop)
	writing.Wait()
	var found map[uint64]archive.Record
	var moments []archive.Record
	there := map[string]uint64{} // keys with their entries
	eventually(t, "all that was acknowledged is in the archive", func() (err error) {
		if found, moments, err = read(dir, 1); err != nil {
			return err
		}
		for _, e := range found {
			for _, key := range keys.FindAllString(string(e.Data), -1) {
				there[key] = e.Index
			}
		}
		for key := range w.acked {
			if there[key] == 0 || restorable(moments, there[key]) == math.MaxInt64 {
				return fmt.Errorf("%s isn't there; %d entries", key, len(found))
			}
		}
		return nil
	})
	for key, at := range w.acked {
		if from := restorable(moments, there[key]); from < at[0] {
			t.Errorf("%s was sent at %d, and is there at %d", key, at[0], from)
		} else if from > at[1]+late {
			t.Errorf("%s was acknowledged at %d, and is there only from %d on", key, at[1], from)
		}
	}
	for i := range c.Len() {
		awaitField(t, c.Addr(i), "last_write_status", "ok") // after the new primary's first check
	}
	for i := range c.Len() {
		if err := c.Terminate(i); err != nil {
			t.Fatal(err)
		}
	}
	compared := 0
	for i := range c.Len() {
		compared += compare(t, c.Node(i).Dir(), found)
	}
	if compared < 1000 {
		flaky.Errorf(t, "only %d entries were compared", compared)
	}
}

// late is how many ms a write may be missing for whom restores the data as they were when it had been acknowledged.
const late = 1000

// restorable returns the first time from which on a restore has an entry.
func restorable(moments []archive.Record, index uint64) int64 {
	for _, m := range moments {
		if m.Index >= index {
			return m.At
		}
	}
	return math.MaxInt64
}

// compare looks whether entries are those of a node's log, and returns how many it has looked at.
func compare(t *testing.T, dir string, found map[uint64]archive.Record) (n int) {
	t.Helper()
	s, err := offline.OpenStopped(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	a, err := s.Archive(1)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	last, err := a.Committed(s.ID)
	if err != nil {
		t.Fatal(err)
	}
	for i := max(a.First, 1); i <= last; i++ {
		l, err := a.Entry(i)
		if err != nil {
			t.Fatal(err)
		}
		if l.Type != raft.LogCommand {
			l.Data = nil
		}
		if e, ok := found[i]; ok {
			if n++; e.Term != l.Term || !bytes.Equal(e.Data, l.Data) {
				t.Fatalf("entry %d of the log in %s, term %d: %q\nin the archive, term %d: %q", i, dir, l.Term, l.Data, e.Term, e.Data)
			}
		}
	}
	return n
}
