package keep

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/hashicorp/go-hclog"
	"github.com/klauspost/compress/zstd"

	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/tool/backup/place"
)

// history is the log of a group, as its replicas have it.
type history struct {
	mu       sync.Mutex
	first    uint64 // that is still there
	terms    []uint64
	snapshot uint64
}

func (h *history) entry(i uint64) []byte {
	if i%7 == 0 {
		return nil // it changes nothing
	}
	return fmt.Appendf(nil, "#q6 %d %d\r\nSET a %s\r\n", i, h.terms[i-1], strings.Repeat("x", int(i%50)))
}

// add commits entries.
func (h *history) add(term uint64, n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for range n {
		h.terms = append(h.terms, term)
	}
	h.first = max(h.first, 1)
}

// shorten takes a snapshot, and deletes all entries that it has.
func (h *history) shorten() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.snapshot, h.first = uint64(len(h.terms)), uint64(len(h.terms))+1
}

// replica is one of group 3.
type replica struct {
	*history
	term atomic.Uint64 // in which it leads
}

func (r *replica) ID() uint32      { return 3 }
func (r *replica) Serving() uint64 { return r.term.Load() }

func (r *replica) HeardPrimaryWithin(time.Duration) bool { return false }

func (r *replica) Committed() uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return uint64(len(r.terms))
}

func (r *replica) Entries() (first, last uint64, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.first, uint64(len(r.terms)), nil
}

func (r *replica) Entry(i uint64) (uint64, []byte, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if i < r.first || i > uint64(len(r.terms)) {
		return 0, nil, errors.New("not there")
	}
	return r.terms[i-1], r.entry(i), nil
}

func (r *replica) Newest() (*Snapshot, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	at := r.snapshot
	if at == 0 {
		return nil, nil
	}
	return &Snapshot{Index: at, Copy: func(w io.Writer) error { _, err := fmt.Fprintf(w, "state %d", at); return err }}, nil
}

func (r *replica) Save() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.snapshot = uint64(len(r.terms))
	return nil
}

// faulty is a place that may refuse everything.
type faulty struct {
	Place
	err   atomic.Pointer[error]
	hangs chan struct{} // nil: it answers
	stays atomic.Int64  // how many more files aren't deleted
}

func (f *faulty) Remove(ctx context.Context, name string) error {
	if f.stays.Add(-1) >= 0 {
		return errors.New("it can't be deleted just now")
	}
	return f.Place.Remove(ctx, name)
}

func (f *faulty) fail(err error) { f.err.Store(&err) }

func (f *faulty) now() error {
	if err := f.err.Load(); err != nil {
		return *err
	}
	return nil
}

func (f *faulty) Create(ctx context.Context, name string) (File, error) {
	if err := f.now(); err != nil {
		return nil, err
	}
	w, err := f.Place.Create(ctx, name)
	return faultyFile{w, f}, err
}

type faultyFile struct {
	File
	f *faulty
}

func (w faultyFile) Close() error {
	if err := w.f.now(); err != nil {
		return errors.Join(err, w.Abort())
	}
	return w.File.Close()
}

func (f *faulty) List(ctx context.Context) ([]place.File, error) {
	if f.hangs != nil {
		<-f.hangs // like a file system over the network, whatever becomes of ctx
	}
	if err := f.now(); err != nil {
		return nil, err
	}
	return f.Place.List(ctx)
}

// at returns a place in a directory.
func at(t *testing.T, dir string) *faulty {
	t.Helper()
	p, err := place.Open(dir, place.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return &faulty{Place: In(p, nil)}
}

// node is a Keeper with what it has logged.
type node struct {
	*Keeper
	log lines
}

type lines struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *lines) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), text)
}

func startNode(t *testing.T, id, server string, r *replica) *node {
	t.Helper()
	n := &node{}
	n.Keeper = New(Options{Node: func() string { return id }, Server: func() (Server, bool) { return Server{About: archive.About{Server: server}}, true },
		Shards: func() Shards { return Shards{Primaries: map[uint32]string{3: id}} },
		Groups: func() []Group { return []Group{r} }, Exists: func(group uint32) bool { return group == 3 }, At: func(m time.Time) (int64, bool) { return m.UnixMilli(), true }, Log: hclog.New(&hclog.LoggerOptions{Output: &n.log})})
	n.tuning = tuning{maxSent: maxSent, send: 2 * time.Millisecond, poll: time.Millisecond, base: 2 * time.Millisecond, check: 20 * time.Millisecond}
	t.Cleanup(func() { n.Close(context.Background()) })
	return n
}

func await(t *testing.T, what string, so func() bool) {
	t.Helper()
	poll.True(t, 20*time.Second, what, so)
}

// content is what the files of an archive have.
type content struct {
	bases   map[uint64]string
	entries map[uint64]archive.Record // of the latest term that has them
	names   []string
	moments []archive.Record
}

func readArchive(t *testing.T, dir string, id age.Identity) content {
	t.Helper()
	c := content{bases: map[uint64]string{}, entries: map[uint64]archive.Record{}}
	terms := map[uint64]uint64{}
	files, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range files {
		f, ok := archive.ParseName(e.Name())
		if !ok {
			continue
		}
		c.names = append(c.names, e.Name())
		b, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if errors.Is(err, os.ErrNotExist) {
			continue // deleted meanwhile
		}
		if err != nil {
			t.Fatal(err)
		}
		text := io.Reader(bytes.NewReader(b))
		if f.Encrypted {
			if text, err = age.Decrypt(text, id); err != nil {
				t.Fatal(err)
			}
		}
		if f.Kind == archive.Base {
			z, err := zstd.NewReader(text)
			if err != nil {
				t.Fatal(err)
			}
			state, err := io.ReadAll(z)
			if err != nil {
				t.Fatal(err)
			}
			c.bases[f.Index] = string(state)
			continue
		}
		r, err := archive.NewReader(text)
		if err != nil {
			t.Fatal(e.Name(), err)
		}
		next := f.Index
		for {
			one, err := r.Next()
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				t.Fatal(e.Name(), err)
			}
			if one.At != 0 {
				c.moments = append(c.moments, one)
				continue
			}
			if one.Index != next {
				t.Fatalf("%s has entry %d where %d belongs", e.Name(), one.Index, next)
			}
			next++
			if one.Data = bytes.Clone(one.Data); f.Term >= terms[one.Index] {
				c.entries[one.Index], terms[one.Index] = one, f.Term
			}
		}
	}
	return c
}

// compare looks whether all entries from one on are in the archive as they are in the log, and the state in front of them.
func (c content) compare(h *history, from uint64) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if from > 1 && c.bases[from-1] != fmt.Sprint("state ", from-1) {
		return fmt.Errorf("no base with entry %d: %v", from-1, c.bases)
	}
	for i := from; i <= uint64(len(h.terms)); i++ {
		if got, ok := c.entries[i]; !ok || got.Term != h.terms[i-1] || !bytes.Equal(got.Data, h.entry(i)) {
			return fmt.Errorf("entry %d of %d: there is %+v", i, len(h.terms), got)
		}
	}
	for _, m := range c.moments {
		if m.Index > uint64(len(h.terms)) {
			return fmt.Errorf("a moment of entry %d, which was never committed", m.Index)
		}
	}
	if last := c.moments[len(c.moments)-1].Index; last != uint64(len(h.terms)) {
		return fmt.Errorf("the last moment is that of entry %d of %d", last, len(h.terms))
	}
	return nil
}

// whole waits until the archive has everything. A leader of an earlier term may still be running.
func whole(t *testing.T, n *node) {
	t.Helper()
	await(t, "everything is in the archive", func() bool {
		f := n.Figures()
		n.current.mu.Lock()
		defer n.current.mu.Unlock()
		g := n.current.groups[3]
		if g == nil || g.leader == nil || g.leader.term != g.leader.g.Serving() || f.Behind > 0 || f.Err != "" {
			return false
		}
		b := &g.leader.bases
		b.mu.Lock()
		defer b.mu.Unlock()
		s := &g.leader.state
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.archived == g.leader.g.Committed() && b.known && !b.needed && len(b.slot) == 0
	})
}

func TestLeaders(t *testing.T) {
	dir, h := t.TempDir(), &history{}
	h.add(1, 100)
	one, two := &replica{history: h}, &replica{history: h}
	a, b := startNode(t, "aaaaaaaaaaaa", "s", one), startNode(t, "bbbbbbbbbbbb", "s", two)
	one.term.Store(1)
	a.Set(&Target{Place: at(t, dir), Shown: dir})
	b.Set(&Target{Place: at(t, dir), Shown: dir})
	whole(t, a)
	h.add(1, 50)
	whole(t, a)
	if err := readArchive(t, dir, nil).compare(h, 1); err != nil {
		t.Fatal(err)
	}
	// The second takes over, and the first doesn't know yet.
	h.add(2, 70)
	two.term.Store(2)
	whole(t, b)
	one.term.Store(0)
	h.add(2, 30)
	whole(t, b)
	c := readArchive(t, dir, nil)
	if err := c.compare(h, 1); err != nil {
		t.Fatal(err)
	}
	for _, name := range c.names {
		if f, _ := archive.ParseName(name); f.Node == "bbbbbbbb" && f.Index <= 150 {
			t.Errorf("%s has again what was there", name)
		}
	}
	// The first again: the log is shorter than what it finds.
	h.shorten()
	h.add(3, 20)
	two.term.Store(0)
	one.term.Store(3)
	whole(t, a)
	if err := readArchive(t, dir, nil).compare(h, 251); err != nil {
		t.Fatal(err)
	}
}

func TestPlaceGone(t *testing.T) {
	dir, h := t.TempDir(), &history{}
	h.add(1, 10)
	r := &replica{history: h}
	r.term.Store(1)
	n, p := startNode(t, "a", "s", r), at(t, dir)
	p.fail(errors.New("no space left"))
	n.Set(&Target{Place: p, Shown: "the vault"})
	await(t, "it is said that the place is full", func() bool { return strings.Contains(n.Figures().Err, "no space left") })
	h.add(1, 10)
	p.fail(nil)
	whole(t, n)
	if err := readArchive(t, dir, nil).compare(h, 1); err != nil {
		t.Fatal(err)
	}
	// It is gone for so long that the log doesn't have all any more.
	p.fail(errors.New("no route to host"))
	h.add(1, 10)
	await(t, "it is said that the place is gone", func() bool { return strings.Contains(n.Figures().Err, "no route") && n.Figures().Behind > 0 })
	h.add(1, 10)
	h.shorten()
	h.add(1, 10)
	p.fail(nil)
	whole(t, n)
	c := readArchive(t, dir, nil)
	if err := c.compare(h, 41); err != nil {
		t.Fatal(err)
	}
	for _, m := range c.moments {
		if m.Index > 30 && m.Index < 40 && c.entries[m.Index].Index == 0 {
			t.Errorf("a moment of entry %d, which isn't there", m.Index)
		}
	}
	if failed, again := n.log.count("cannot write to the log archive"), n.log.count("is writable again"); failed != 2 || again != 2 {
		t.Errorf("it was logged %d times that the archive can't be written, and %d times that it can again:\n%s", failed, again, n.log.text.String())
	}
	if n.log.count("has a gap") != 1 {
		t.Errorf("the gap isn't in the log:\n%s", n.log.text.String())
	}
}

func TestForeign(t *testing.T) {
	dir, h := t.TempDir(), &history{}
	h.add(1, 10)
	one, two := &replica{history: h}, &replica{history: h}
	one.term.Store(1)
	two.term.Store(1)
	a := startNode(t, "a", "s", one)
	a.Set(&Target{Place: at(t, dir), Shown: dir})
	whole(t, a)
	b := startNode(t, "b", "another", two)
	before := readArchive(t, dir, nil).names
	b.Set(&Target{Place: at(t, dir), Shown: dir})
	await(t, "the archive of another server is refused", func() bool { return strings.Contains(b.Figures().Err, "another server") })
	if after := readArchive(t, dir, nil).names; len(after) != len(before) {
		t.Errorf("another server has written: %v, before %v", after, before)
	}
	a.Set(nil)
	await(t, "it has ended", func() bool { return !a.Figures().On })
	a.Close(t.Context()) // until its last upload, it could recreate the file
	if err := os.Remove(filepath.Join(dir, archive.AboutName)); err != nil {
		t.Fatal(err)
	}
	b.Set(&Target{Place: at(t, dir), Shown: dir})
	await(t, "files without an owner are refused", func() bool { return strings.Contains(b.Figures().Err, archive.AboutName) })
}

func TestEncrypted(t *testing.T) {
	dir, h := t.TempDir(), &history{}
	h.add(1, 10)
	h.shorten()
	h.add(1, 10)
	r := &replica{history: h}
	r.term.Store(1)
	id, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	n := startNode(t, "a", "s", r)
	n.Set(&Target{Place: at(t, dir), Shown: dir, Recipients: []age.Recipient{id.Recipient()}})
	whole(t, n)
	h.add(1, 10)
	whole(t, n)
	c := readArchive(t, dir, id)
	if err := c.compare(h, 11); err != nil {
		t.Fatal(err)
	}
	for _, name := range c.names {
		if !strings.HasSuffix(name, ".age") {
			t.Errorf("%s isn't encrypted", name)
		}
	}
}

// TestLostWrites: after a crash, entries that were sent have others in their place.
func TestLostWrites(t *testing.T) {
	dir, h := t.TempDir(), &history{}
	h.add(1, 100)
	r := &replica{history: h}
	r.term.Store(1)
	a := startNode(t, "a", "s", r)
	a.Set(&Target{Place: at(t, dir), Shown: dir})
	whole(t, a)
	a.Close(t.Context())
	for _, lost := range []int{20, 70} {
		h.terms, h.snapshot = h.terms[:len(h.terms)-lost], 0
		r.term.Add(1)
		h.add(r.term.Load(), 5)
		b := startNode(t, "a", "s", r)
		b.Set(&Target{Place: at(t, dir), Shown: dir})
		whole(t, b)
		b.Close(t.Context())
		c := readArchive(t, dir, nil)
		for i, term := range h.terms {
			if got := c.entries[uint64(i+1)]; got.Term != term {
				t.Errorf("%d lost: entry %d is of term %d, not %d", lost, i+1, got.Term, term)
			}
		}
	}
}

// TestElsewhere: the archive has all moments when it is back where it was.
func TestElsewhere(t *testing.T) {
	dir, other, h := t.TempDir(), t.TempDir(), &history{}
	h.add(1, 10)
	r := &replica{history: h}
	r.term.Store(1)
	n := startNode(t, "a", "s", r)
	for i, where := range []string{dir, other, dir, dir} {
		n.Set(&Target{Place: at(t, where), Shown: where})
		whole(t, n)
		h.add(1, 10)
		whole(t, n)
		c, from := readArchive(t, where, nil), uint64(1)
		if where == other {
			from = 11 // behind the snapshot that there was by then
		}
		if err := c.compare(h, from); err != nil {
			t.Fatal(i, err)
		}
	}
	last := uint64(0)
	for _, m := range readArchive(t, dir, nil).moments {
		if m.Index == 10 || m.Index == 20 {
			last = max(last, m.Index)
		}
	}
	if last != 20 {
		t.Errorf("the moments of the first time are gone: %+v", readArchive(t, dir, nil).moments)
	}
}

func TestFileEnds(t *testing.T) {
	dir, h := t.TempDir(), &history{}
	h.add(1, 1)
	r := &replica{history: h}
	r.term.Store(1)
	n := startNode(t, "a", "s", r)
	n.tuning.maxSent = 20_000
	n.Set(&Target{Place: at(t, dir), Shown: dir})
	await(t, "there are several files", func() bool {
		h.add(1, 200)
		return len(readArchive(t, dir, nil).names) > 3 // a base, and files of entries
	})
	whole(t, n)
	if err := readArchive(t, dir, nil).compare(h, 1); err != nil {
		t.Fatal(err)
	}
}

// TestMark: the mark of a base that wasn't read back yet goes when it was, or the next leader would delete a sound one.
func TestMark(t *testing.T) {
	dir, h := t.TempDir(), &history{}
	h.add(1, 10)
	r := &replica{history: h}
	r.term.Store(1)
	n, p := startNode(t, "a", "s", r), at(t, dir)
	p.stays.Store(3)
	n.Set(&Target{Place: p, Shown: dir})
	await(t, "there is a base and no mark", func() bool {
		_, err := os.Stat(filepath.Join(dir, markName(3)))
		return errors.Is(err, os.ErrNotExist) && p.stays.Load() < 0
	})
	if c := readArchive(t, dir, nil); len(c.bases) != 1 {
		t.Errorf("%q", c.names)
	}
	// A leader that finds one makes another base.
	if err := os.WriteFile(filepath.Join(dir, markName(3)), []byte((archive.File{Kind: archive.Base, Group: 3, Index: 10, Node: "a", Term: 1}).Name()+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	h.add(1, 5)
	r.term.Store(2)
	await(t, "there is another base", func() bool {
		c := readArchive(t, dir, nil)
		return len(c.bases) == 1 && slices.ContainsFunc(c.names, func(name string) bool {
			f, _ := archive.ParseName(name)
			return f.Kind == archive.Base && f.Term == 2
		})
	})
}

// TestHangs: a place that doesn't answer keeps nobody from another one.
func TestHangs(t *testing.T) {
	dir, h := t.TempDir(), &history{}
	h.add(1, 10)
	r := &replica{history: h}
	r.term.Store(1)
	n, p := startNode(t, "a", "s", r), at(t, t.TempDir())
	p.hangs = make(chan struct{})
	n.Set(&Target{Place: p, Shown: "a share"})
	// Close waits only for the current location. The released one is still written to, which must
	// end before its directory is removed.
	ended := n.ended["a share"]
	defer func() {
		close(p.hangs)
		<-ended
	}()
	await(t, "it is said that the archive is behind", func() bool { return n.Figures().Behind > 20*time.Millisecond })
	n.Set(&Target{Place: at(t, dir), Shown: dir})
	whole(t, n)
}

// idle is a replica whose snapshots, like Raft's, end before a last entry that changes nothing.
type idle struct{ *replica }

func (r idle) Save() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.snapshot = uint64(len(r.terms)) - 1
	return nil
}

// TestIdleBase checks that a shard gets a new base without a write after an election.
func TestIdleBase(t *testing.T) {
	dir, h := t.TempDir(), &history{}
	h.add(1, 14) // the last entry has no data
	r := &replica{history: h}
	r.term.Store(1)
	n := startNode(t, "a", "s", r)
	n.o.Groups = func() []Group { return []Group{idle{r}} }
	id, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	for _, recipients := range [][]age.Recipient{nil, {id.Recipient()}} {
		n.Set(&Target{Place: at(t, dir), Shown: dir, Recipients: recipients})
		await(t, "the archive is restorable", func() bool { return n.Figures().Until != 0 })
	}
}
