package keep

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/archive"
	restore "github.com/quorate/quorate/archive/moment"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/seeds"
)

var damageRuns = flag.Int("damage.runs", 1, "seeds that TestRandomDamage tries")

// shard is a real state machine with its log, led by the only node.
type shard struct {
	id uint32

	mu       sync.Mutex
	term     uint64
	machine  *fsm.Machine
	log      []archive.Record
	snapshot *Snapshot
}

func (s *shard) ID() uint32                            { return s.id }
func (s *shard) HeardPrimaryWithin(time.Duration) bool { return false }

func (s *shard) Serving() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.term
}

func (s *shard) Committed() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return uint64(len(s.log))
}

func (s *shard) Entries() (first, last uint64, err error) { return 1, s.Committed(), nil }

func (s *shard) Entry(index uint64) (uint64, []byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log[index-1].Term, s.log[index-1].Data, nil
}

func (s *shard) Newest() (*Snapshot, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.snapshot, nil
}

func (s *shard) Save() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var content bytes.Buffer
	snapshot := s.machine.BeginSnapshot()
	defer snapshot.Release()
	_, err := snapshot.WriteTo(&content, &sync.Mutex{})
	s.snapshot = &Snapshot{Index: uint64(len(s.log)), Copy: func(w io.Writer) error { _, err := w.Write(content.Bytes()); return err }}
	return err
}

// commit applies an entry.
func (s *shard) commit(ops ...fsm.Op) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := s.machine
	h := fsm.Header{Rules: rules.Newest, Time: time.Now().UnixMilli(), Origin: 1, Applied: m.Index(), Chain: m.Chain()}
	data, _ := fsm.AppendUnit(fsm.AppendHeader(nil, h), &fsm.Unit{Ops: ops, Reply: &resp.Writer{}}, 0, h.Time, h.Applied)
	s.log = append(s.log, archive.Record{Term: s.term, Data: data})
	return m.Apply(uint64(len(s.log)), data, nil)
}

// victim is a server whose archive is damaged.
type victim struct {
	*testing.T
	r      *rand.Rand
	dir    string
	shards []*shard
	keeper *Keeper
	key    *age.HybridIdentity // nil: no encryption
	writes []write
}

// write is a key, and the times in Unix ms between which it was created.
type write struct {
	key          []byte
	began, ended int64
}

const damagedShards, ownedSlots = 3, 300

func newVictim(t *testing.T, seed uint64) *victim {
	v := &victim{T: t, r: rand.New(rand.NewPCG(seed, 0)), dir: t.TempDir()}
	for id := range uint32(damagedShards) {
		s := &shard{id: id + 1, machine: fsm.New(fsm.Options{Databases: 1, Shard: id > 0})}
		var owned fsm.SlotSet
		for slot := uint16(id); slot < ownedSlots; slot += damagedShards {
			owned.Add(slot, slot)
		}
		v.must(s.commit(fsm.Own(&owned, 1)...))
		v.shards = append(v.shards, s)
	}
	v.start()
	t.Cleanup(func() { v.keeper.Close(context.Background()) })
	return v
}

func (v *victim) must(err error) {
	if v.Helper(); err != nil {
		v.Fatal(err)
	}
}

// start starts the server in a new term.
func (v *victim) start() {
	primaries := map[uint32]string{}
	var groups []Group
	for _, s := range v.shards {
		s.mu.Lock()
		s.term++
		s.mu.Unlock()
		v.must(s.commit())
		primaries[s.id], groups = "node", append(groups, s)
	}
	v.keeper = New(Options{
		Node:   func() string { return "node" },
		Server: func() (Server, bool) { return Server{About: archive.About{Server: "server", Databases: 1}}, true },
		Groups: func() []Group { return groups },
		Exists: func(uint32) bool { return true },
		Shards: func() Shards { return Shards{Primaries: primaries, AllReport: true} },
		At:     func(m time.Time) (int64, bool) { return m.UnixMilli(), true },
		Log:    hclog.NewNullLogger(),
	})
	v.keeper.tuning = tuning{maxSent: 2000, send: 4 * time.Millisecond, poll: time.Millisecond, base: 2 * time.Millisecond, check: 15 * time.Millisecond}
	v.configure()
}

func (v *victim) configure() {
	target := &Target{Place: at(v.T, v.dir), Shown: v.dir}
	if v.key != nil {
		target.Recipients, target.Key = []age.Recipient{v.key.Recipient()}, v.key.Recipient().String()[4:12]
	}
	v.keeper.Set(target)
}

// write creates some keys, and waits until the status includes them.
func (v *victim) write() {
	for range 1 + v.r.IntN(8) {
		key := v.keyOf(len(v.writes))
		slot := hashslot.Of(key)
		w := write{key: key, began: time.Now().UnixMilli()}
		v.must(v.shards[slot%damagedShards].commit(fsm.Op{Cmd: fsm.CommandOf("SET"), Args: [][]byte{[]byte("SET"), key, key}, Slot: int(slot)}))
		w.ended = time.Now().UnixMilli()
		v.writes = append(v.writes, w)
		if v.r.IntN(3) == 0 {
			v.awaitOK(w.ended+1, time.Time{})
		}
	}
}

// keyOf returns the key of a write, in a slot that a shard owns.
func (v *victim) keyOf(write int) []byte {
	for i := 0; ; i++ {
		if key := fmt.Appendf(nil, "%d:%d", write, i); hashslot.Of(key) < ownedSlots {
			return key
		}
	}
}

// awaitOK waits until the status is ok for a restore point and a check from the given times on.
func (v *victim) awaitOK(until int64, checked time.Time) (f Figures) {
	poll.NoError(v, 20*time.Second, "the status is ok", func() error {
		if f = v.keeper.Figures(); f.Err == "" && !f.Pending && f.Until >= until && f.Checked.After(checked) {
			return nil
		}
		return fmt.Errorf("status: %+v\n%q", f, v.names(v.dir))
	})
	return f
}

// names lists the finished files of a directory.
func (v *victim) names(dir string) (names []string) {
	entries, err := os.ReadDir(dir)
	v.must(err)
	for _, e := range entries {
		if e.Name()[0] != '.' {
			names = append(names, e.Name())
		}
	}
	return names
}

// damage deletes, cuts, changes or swaps files. It changes archive.json only in copies, because a
// server rightly refuses an archive that names another server.
func (v *victim) damage(dir string) {
	names := v.names(dir)
	if len(names) == 0 {
		return
	}
	pick := func() string { return filepath.Join(dir, names[v.r.IntN(len(names))]) }
	path, other, kind, n := pick(), pick(), v.r.IntN(7), v.r.IntN(1<<20)
	content, _ := os.ReadFile(path)
	v.Logf("damage %d: %s, %s", kind, filepath.Base(path), filepath.Base(other))
	switch {
	case len(content) == 0:
	case kind == 0:
		_ = os.Remove(path)
	case kind == 1:
		_ = os.Truncate(path, int64(n%len(content)))
	case kind == 2 && (dir != v.dir || filepath.Base(path) != archive.AboutName):
		content[n%len(content)] ^= 1 << (n % 7)
		v.must(os.WriteFile(path, content, 0o600))
	case kind == 3:
		if second, err := os.ReadFile(other); err == nil {
			v.must(os.WriteFile(path, second, 0o600))
			v.must(os.WriteFile(other, content, 0o600))
		}
	case kind > 3: // all files of a shard, the newest of a shard, or all bases
		matches, _ := filepath.Glob(filepath.Join(dir, []string{"*-g2-*", "log-g1-*", "base-*"}[kind-4]))
		if kind == 5 {
			matches = matches[max(0, len(matches)-2):]
		}
		for _, path := range matches {
			_ = os.Remove(path)
		}
	}
}

// directory is an archive as a restore reads it.
type directory string

func (d directory) Open(_ context.Context, name string) (io.ReadCloser, error) {
	return os.Open(filepath.Join(string(d), name))
}

func (d directory) Files(context.Context) (map[string]int64, error) {
	entries, err := os.ReadDir(string(d))
	files := map[string]int64{}
	for _, e := range entries {
		files[e.Name()] = 1
	}
	return files, err
}

type noProgress struct{}

func (noProgress) Begin(string, int64) {}
func (noProgress) Add(int64)           {}
func (noProgress) Say(string, ...any)  {}

// open opens an archive with the current key alone.
func (v *victim) open(dir string) (*restore.Archive, error) {
	o := restore.Options{Progress: noProgress{}}
	if v.key != nil {
		o.Identities = []age.Identity{v.key}
	}
	return restore.Open(v.Context(), directory(dir), o)
}

// restore restores a time, or the newest for 0. A result other than the data of that time fails
// the test. It returns the number of keys.
func (v *victim) restore(dir string, when int64) (int, error) {
	a, err := v.open(dir)
	if err != nil {
		return 0, err
	}
	m, err := a.Find(v.Context(), restore.Wish{At: when})
	if err != nil {
		return 0, err
	}
	found := map[int]bool{}
	if err := a.Replay(v.Context(), m, func(s *restore.State) error {
		for i, w := range v.writes {
			if s.Machine.Keyspace().DB(0).Find(hashslot.Of(w.key), w.key) != nil {
				found[i] = true
			}
		}
		return nil
	}); err != nil {
		return 0, err
	}
	for i, w := range v.writes {
		if found[i] && w.began > m.At || !found[i] && w.ended < m.At {
			v.Fatalf("restored at %d: write %d of %v is there: %v; keys %v\n%q", m.At, i, w, found[i], slices.Sorted(maps.Keys(found)), v.names(dir))
		}
	}
	return len(found), nil
}

// promised fails the test unless a time can be restored.
func (v *victim) promised(by, dir string, when int64) {
	if _, err := v.restore(dir, when); err != nil {
		v.Fatalf("%s names %d, and restoring it fails: %v\n%q", by, when, err, v.names(dir))
	}
}

// checkCopy damages a copy of a stopped server's archive, and compares verify with restore.
func (v *victim) checkCopy() {
	dir := filepath.Join(v.TempDir(), "copy")
	v.must(os.CopyFS(dir, os.DirFS(v.dir)))
	for range 1 + v.r.IntN(3) {
		v.damage(dir)
	}
	keys, restoreErr := v.restore(dir, 0)
	if restoreErr == nil && keys != len(v.writes) {
		v.Fatalf("a restore succeeds with %d of %d keys\n%q", keys, len(v.writes), v.names(dir))
	}
	_, _ = v.restore(dir, v.writes[v.r.IntN(len(v.writes))].ended+1) // it may fail, but not be wrong
	a, err := v.open(dir)
	if err != nil {
		return
	}
	files, err := a.CheckFiles(v.Context())
	if v.must(err); len(files.Problems) == 0 && restoreErr != nil {
		v.Fatalf("the files are in order, and a restore fails: %v\n%q", restoreErr, v.names(dir))
	}
	report, err := a.Check(v.Context())
	if err != nil {
		return
	}
	if len(report.Problems)+len(report.Unsound) == 0 && len(report.Spans) > 0 && restoreErr != nil {
		v.Fatalf("verify finds nothing, and a restore fails: %v\n%q", restoreErr, v.names(dir))
	}
	for _, s := range report.Spans {
		for _, when := range []int64{s.From, s.From + v.r.Int64N(s.To-s.From+1), s.To} {
			v.promised(fmt.Sprintf("verify, in %v,", report.Spans), dir, when)
		}
	}
}

// TestRandomDamage checks one property while files are damaged, keys change and the server
// restarts: a time that the status or verify calls restorable restores exactly the data of that
// time. The server must also repair the archive, and a clean stop must lose nothing.
func TestRandomDamage(t *testing.T) {
	for run := range *damageRuns {
		t.Run(strconv.Itoa(run), func(t *testing.T) {
			v := newVictim(t, seeds.New(t))
			for range 12 {
				v.write()
				v.awaitOK(0, time.Time{})
				switch v.r.IntN(5) {
				case 0:
					if v.key = nil; v.r.IntN(4) > 0 {
						v.key, _ = age.GenerateHybridIdentity()
					}
					v.Log("new key")
					v.configure()
				case 1, 2:
					v.Log("restart")
					v.write()
					await(t, "the clock passes the last write", func() bool { return time.Now().UnixMilli() > v.writes[len(v.writes)-1].ended })
					v.keeper.Close(t.Context())
					if keys, err := v.restore(v.dir, 0); err != nil || keys != len(v.writes) {
						t.Fatalf("after a clean stop: %d of %d keys, %v", keys, len(v.writes), err)
					}
					for range 4 {
						v.checkCopy()
					}
					v.damage(v.dir)
					v.start()
				default:
					v.damage(v.dir)
				}
				// The first check that ends may have begun before the damage.
				f := v.awaitOK(0, v.awaitOK(0, time.Now()).Checked)
				v.promised("the status", v.dir, f.Until)
			}
		})
	}
}
