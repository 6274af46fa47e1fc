package store

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// lentReplica returns a replica that is not open, and a function that gives it another snapshot of some bytes.
func lentReplica(t *testing.T) (r *Replica, take func(index uint64, content []byte) string) {
	files, err := openSnapshots(t.TempDir(), hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	return &Replica{files: &Files{Snapshots: files}}, func(index uint64, content []byte) string {
		t.Helper()
		sink, err := files.Create(raft.SnapshotVersionMax, index, 1, raft.Configuration{}, 1, nil)
		if err == nil {
			_, err = sink.Write(content)
		}
		if err == nil {
			err = sink.Close()
		}
		if err != nil {
			t.Fatal(err)
		}
		return sink.ID()
	}
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(rand.Uint32())
	}
	return b
}

// TestLent has nodes fetch a snapshot in parts, lose answers, and go on at a server that was started again, or
// has a newer snapshot since.
func TestLent(t *testing.T) {
	r, take := lentReplica(t)
	content := randomBytes(2*partBytes + 1000)
	id := take(10, content)
	l := &Lent{}
	defer func() { l.Close() }()
	part := func(by string, offset int) []byte {
		t.Helper()
		p, err := l.Part(t.Context(), r, by, id, int64(offset))
		if err != nil {
			t.Fatalf("part at %d: %v", offset, err)
		}
		if !bytes.Equal(p, content[offset:offset+len(p)]) {
			t.Fatalf("part at %d has other bytes", offset)
		}
		return p
	}
	at := len(part("a", 0))
	if part("a", 0); len(part("b", 0)) != at {
		t.Error("two nodes get different parts")
	}
	l.Close()
	l = &Lent{}
	at += len(part("a", at))
	take(20, content[:10])
	if at += len(part("a", at)); at != len(content) {
		t.Errorf("the snapshot ends after %d bytes, want %d", at, len(content))
	}
	if _, err := l.Part(t.Context(), r, "b", id, 0); !errors.Is(err, ErrNoSuchSnapshot) {
		t.Errorf("a snapshot that is gone: %v", err)
	}
}

// TestLentRefuses has what can't be meant refused, without a file that stays open.
func TestLentRefuses(t *testing.T) {
	r, take := lentReplica(t)
	id := take(10, randomBytes(100))
	l := &Lent{}
	for _, offset := range []int64{-1, 100, 1 << 62, -1 << 62} {
		if _, err := l.Part(t.Context(), r, "a", id, offset); !errors.Is(err, ErrNoSuchSnapshot) {
			t.Errorf("offset %d: %v", offset, err)
		}
	}
	for _, other := range []string{"", "../" + id, "1-10-5", id + "/.."} {
		if _, err := l.Part(t.Context(), r, "a", other, 0); !errors.Is(err, ErrNoSuchSnapshot) {
			t.Errorf("snapshot %q: %v", other, err)
		}
	}
	if f := l.by["a"]; f.r != nil {
		t.Error("a file is open")
	}
	for i := range maxDownloads + 1 {
		_, err := l.Part(t.Context(), r, fmt.Sprint("n", i), id, 0)
		if (err != nil) != (i >= maxDownloads-1) { // a is one
			t.Errorf("node %d: %v", i, err)
		}
	}
	l.Close()
	if _, err := l.Part(t.Context(), r, "a", id, 0); !errors.Is(err, ErrClosed) {
		t.Errorf("after Close: %v", err)
	}
	damaged := filepath.Join(r.files.Snapshots.(*snapshotFiles).dir, id, snapshotContent)
	if err := os.WriteFile(damaged, make([]byte, 100), 0o600); err != nil {
		t.Fatal(err)
	}
	l = &Lent{}
	defer l.Close()
	if _, err := l.Part(t.Context(), r, "a", id, 0); !errors.Is(err, ErrSnapshotChecksum) {
		t.Errorf("a damaged snapshot: %v", err)
	}
}

// heldReads is a store of snapshots that cannot be opened until let is closed.
type heldReads struct {
	raft.SnapshotStore
	let chan struct{}
}

func (h heldReads) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	<-h.let
	return h.SnapshotStore.Open(id)
}

// TestLentCloses checks that files are closed when they are idle, and by Close, which refuses new
// requests while it waits for the running ones.
func TestLentCloses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, l, nodes := &faults{}, &Lent{}, []string{"a", "b", "c"}
		r := &Replica{files: faultyFiles(t, f)}
		id := aSnapshot(t, r.files.Snapshots, 1, 1)
		part := func(by string) error { return errOf(l.Part(t.Context(), r, by, id, 0)) }
		for range 2 {
			must(t, part("a"))
			if time.Sleep(downloadIdleTimeout - time.Second); f.open.Load() != 1 {
				t.Error("a file in use was closed")
			}
		}
		if time.Sleep(2 * time.Second); f.open.Load() != 0 || len(l.by) != 0 {
			t.Error("an idle download remains")
		}

		held := heldReads{r.files.Snapshots, make(chan struct{})}
		r.files.Snapshots = held
		running, late := make(chan error, len(nodes)), make(chan error, len(nodes))
		for _, by := range nodes {
			go func() { running <- part(by) }()
		}
		synctest.Wait()
		go l.Close()
		synctest.Wait()
		for _, by := range nodes {
			go func() { late <- part(by) }()
		}
		synctest.Wait()
		close(held.let)
		for range nodes {
			must(t, <-running)
			if err := <-late; !errors.Is(err, ErrClosed) {
				t.Errorf("a request during Close: %v", err)
			}
		}
		if synctest.Wait(); f.open.Load() != 0 {
			t.Errorf("%d files are still open", f.open.Load())
		}
	})
}

// badSource is a source whose connection breaks now and then.
type badSource struct {
	content []byte
	fails   func() error
	asked   int
}

func (s *badSource) String() string                                     { return "bad" }
func (s *badSource) Newest(context.Context) (*raft.SnapshotMeta, error) { return nil, nil }

func (s *badSource) Part(_ context.Context, _ string, offset int64) ([]byte, error) {
	s.asked++
	if err := s.fails(); err != nil {
		return nil, err
	}
	return s.content[offset:min(offset+100, int64(len(s.content)))], nil
}

// TestFetchGoesOn has a witness fetch a snapshot over a link that breaks all the time, and give up when it is in vain.
func TestFetchGoesOn(t *testing.T) {
	content := randomBytes(1050)
	var stop context.CancelFunc
	for _, c := range []struct {
		what  string
		size  int
		fails func(asked int) error
		want  bool
		asked int // at the most
	}{
		{"two of three answers are lost", len(content), func(asked int) error {
			if asked%3 != 0 {
				return errors.New("lost")
			}
			return nil
		}, true, 33},
		{"it is gone", len(content), func(asked int) error {
			if asked > 5 {
				return fmt.Errorf("%w: gone", ErrNoSuchSnapshot)
			}
			return nil
		}, false, 6},
		{"nobody answers any more", len(content), func(asked int) error {
			if asked > 5 {
				return errors.New("lost")
			}
			return nil
		}, false, 100},
		{"the witness stops", len(content), func(asked int) error {
			if asked > 5 {
				stop()
				return context.Canceled
			}
			return nil
		}, false, 6},
		{"it is shorter than was said", len(content) + 1, func(int) error { return nil }, false, 12},
		{"it is longer", len(content) - 1, func(int) error { return nil }, false, 11},
	} {
		t.Run(c.what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := &badSource{content: content}
				s.fails = func() error {
					if s.asked > 2*c.asked {
						t.Fatal("the witness does not give up")
					}
					return c.fails(s.asked)
				}
				var ctx context.Context
				ctx, stop = context.WithCancel(t.Context())
				defer stop()
				var got bytes.Buffer
				began := time.Now()
				err := download(ctx, &got, s, &raft.SnapshotMeta{ID: "x", Size: int64(c.size)}, hclog.NewNullLogger(), func() {})
				if (err == nil) != c.want || c.want && !bytes.Equal(got.Bytes(), content) || s.asked > c.asked {
					t.Errorf("%v after %d questions and %s, %d bytes", err, s.asked, time.Since(began), got.Len())
				}
			})
		})
	}
}

// TestLeadingWitnessCloses closes a witness that finds no data node to transfer its leadership to.
func TestLeadingWitnessCloses(t *testing.T) {
	_, link := raft.NewInmemTransport("host-a")
	w, err := OpenWitness(WitnessOptions{Sources: func() []SnapshotSource { return nil }, Replica: ReplicaOptions{NodeID: "a",
		Files: faultyFiles(t, &faults{}), Transport: lonely{link}, Logger: hclog.NewNullLogger(), Timeout: 100 * time.Millisecond}})
	must(t, err)
	must(t, w.Bootstrap(voters("a").Servers))
	waitUntil(t, "it attempts a transfer", func() bool { return w.Serving() != 0 && len(w.elected) == 0 })
	closed := make(chan error, 1)
	go func() { closed <- w.Close() }()
	waitUntil(t, "it has closed", func() bool { return len(closed) == 1 })
	must(t, <-closed)
}
