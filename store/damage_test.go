package store

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/test/seeds"
)

// TestDescriptionIsRestored destroys a snapshot's description while its replica runs.
func TestDescriptionIsRestored(t *testing.T) {
	s, err := openSnapshots(t.TempDir(), hclog.NewNullLogger())
	must(t, err)
	for i, damage := range []func(path string) error{
		func(path string) error { return os.WriteFile(path, make([]byte, 200), 0o600) },
		func(path string) error { return os.Truncate(path, 30) },
		os.Remove,
	} {
		sink, err := s.Create(raft.SnapshotVersionMax, uint64(40+i), 3, raft.Configuration{}, 7, nil)
		must(t, err)
		must(t, sink.Close())
		must(t, damage(filepath.Join(s.dir, sink.ID(), snapshotAbout)))
		if all, err := s.List(); err != nil || len(all) != 1 || all[0].ID != sink.ID() {
			t.Fatalf("damage %d: the snapshots are %+v, %v", i, all, err)
		}
		_, err = readMeta(s.dir, sink.ID())
		must(t, err)
	}
}

// TestDamagedDescription flips bits of a snapshot's description: it says the same as before.
func TestDamagedDescription(t *testing.T) {
	dir := t.TempDir()
	s, err := openSnapshots(dir, hclog.NewNullLogger())
	must(t, err)
	members := raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "127.0.0.1:1"}, {ID: "b", Address: "127.0.0.1:2", Suffrage: raft.Nonvoter}}}
	sink, err := s.Create(raft.SnapshotVersionMax, 40, 3, members, 7, nil)
	must(t, err)
	_, err = sink.Write([]byte("state"))
	must(t, err)
	must(t, sink.Close())
	want, err := s.List()
	must(t, err)
	if len(want) != 1 || !reflect.DeepEqual(want[0].Configuration, members) || want[0].Size != 5 {
		t.Fatalf("%+v", want)
	}
	path := filepath.Join(s.dir, want[0].ID, snapshotAbout)
	text, err := os.ReadFile(path)
	must(t, err)
	for i := 0; i < 8*len(text); i += 17 {
		damaged := bytes.Clone(text)
		damaged[i/8] ^= 1 << (i % 8)
		must(t, os.WriteFile(path, damaged, 0o600))
		if got, err := s.List(); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("bit %d: %+v, %v", i, got, err)
		}
	}
	_, err = openSnapshots(dir, hclog.NewNullLogger())
	must(t, err)
	if now, err := os.ReadFile(path); err != nil || !bytes.Equal(now, text) {
		t.Errorf("the description wasn't repaired: %s, %v", now, err)
	}
	// What the library has written, as 6b3bfde did, is read.
	oldDir := t.TempDir()
	old, err := raft.NewFileSnapshotStoreWithLogger(oldDir, 1, hclog.NewNullLogger())
	must(t, err)
	_, trans := raft.NewInmemTransport("")
	sink, err = old.Create(raft.SnapshotVersionMax, 50, 3, members, 7, trans)
	must(t, err)
	_, err = sink.Write([]byte("older state"))
	must(t, err)
	must(t, sink.Close())
	all, err := old.List()
	must(t, err)
	must(t, os.CopyFS(s.dir, os.DirFS(filepath.Join(oldDir, snapshotDir))))
	if got, err := s.List(); err != nil || !reflect.DeepEqual(got, all) {
		t.Errorf("%+v, %v, want %+v", got, err, all)
	}
}

// TestDamagedVote: whatever happens to one of the records, a replica neither forgets the term of its vote or
// of its log, nor votes a second time in it.
func TestDamagedVote(t *testing.T) {
	flip := func(key string, i int) func(f *Files) error {
		return func(f *Files) error {
			b, err := f.Stable.Get([]byte(key))
			if err != nil {
				return err
			}
			b[i/8] ^= 1 << (i % 8)
			return f.Stable.Set([]byte(key), b)
		}
	}
	damage := map[string]func(f *Files) error{
		"nothing":             func(*Files) error { return nil },
		"no term":             func(f *Files) error { return f.Stable.Set([]byte(keyTerm), nil) },
		"several bytes, term": func(f *Files) error { return f.Stable.Set([]byte(keyTerm), make([]byte, 16)) },
		"several bytes, vote": func(f *Files) error { return f.Stable.Set([]byte(keyVote), make([]byte, 20)) },
		"term without checksum, too low": func(f *Files) error {
			return f.Stable.SetUint64([]byte(keyTerm), 1)
		},
		"vote without checksum, too low": func(f *Files) error {
			return f.Stable.Set([]byte(keyVote), []byte("\x00\x00\x00\x00\x00\x00\x00\x01b"))
		},
		"vote without checksum, too high": func(f *Files) error {
			return f.Stable.Set([]byte(keyVote), []byte("\x00\x00\x00\x00\x00\x00\x01\x09b"))
		},
	}
	for i := range 8 * 16 {
		damage["term, bit "+string(rune('0'+i))] = flip(keyTerm, i)
	}
	for i := range 8 * (8 + 1 + 8) {
		damage["vote, bit "+string(rune('0'+i))] = flip(keyVote, i)
	}
	dir := t.TempDir()
	f, err := OpenFiles(dir, false, hclog.NewNullLogger())
	must(t, err)
	defer func() { must(t, f.Close()) }()
	for what, do := range damage {
		must(t, f.Stable.Set([]byte(keyTerm), nil))
		must(t, writeTerm(f.Stable, 0))
		must(t, f.Stable.Set([]byte(keyVote), []byte("\x00\x00\x00\x00\x00\x00\x00\x00")))
		s := &voteStore{StableStore: f.Stable}
		must(t, s.SetUint64([]byte(keyTerm), 9))
		must(t, s.SetUint64([]byte(keyVoteTerm), 9))
		must(t, errors.Join(s.Set([]byte(keyVoteCand), []byte("b")), s.writeVote()))
		must(t, do(f))
		must(t, f.check(hclog.NewNullLogger()))
		s = &voteStore{StableStore: f.Stable}
		term, err := s.GetUint64([]byte(keyTerm))
		must(t, err)
		voted, err := s.GetUint64([]byte(keyVoteTerm))
		must(t, err)
		cand, err := s.Get([]byte(keyVoteCand))
		must(t, err)
		if term < 9 || voted != term || string(cand) != "b" && string(cand) != unknownCandidate {
			t.Errorf("%s: term %d, voted for %q in %d", what, term, cand, voted)
		}
	}
	// Both at once can't be healed.
	must(t, f.Stable.Set([]byte(keyTerm), make([]byte, 16)))
	must(t, f.Stable.Set([]byte(keyVote), make([]byte, 20)))
	if err := f.check(hclog.NewNullLogger()); err == nil {
		t.Error("a replica without term and vote began")
	}
}

// TestVoteWithoutChecksum: an earlier release finds the term where it looks for it, and what it wrote is read.
func TestVoteWithoutChecksum(t *testing.T) {
	f, err := OpenFiles(t.TempDir(), false, hclog.NewNullLogger())
	must(t, err)
	defer func() { must(t, f.Close()) }()
	must(t, f.Stable.SetUint64([]byte(keyTerm), 5))
	must(t, f.Stable.Set([]byte(keyVote), []byte("\x00\x00\x00\x00\x00\x00\x00\x05127.0.0.1:7001")))
	must(t, f.check(hclog.NewNullLogger()))
	s := &voteStore{StableStore: f.Stable}
	cand, err := s.Get([]byte(keyVoteCand))
	if voted, verr := s.GetUint64([]byte(keyVoteTerm)); err != nil || verr != nil || voted != 5 || string(cand) != "127.0.0.1:7001" {
		t.Errorf("voted for %q in %d: %v, %v", cand, voted, err, verr)
	}
	must(t, s.SetUint64([]byte(keyTerm), 6))
	if term, err := f.Stable.GetUint64([]byte(keyTerm)); err != nil || term != 6 {
		t.Errorf("the term without its checksum is %d, %v", term, err)
	}
}

// TestInterruptedBootstrap: a group whose first entry a crash has kept from following its term is founded
// at the next start; one that has more than that isn't founded again.
func TestInterruptedBootstrap(t *testing.T) {
	f, err := OpenFiles(t.TempDir(), false, hclog.NewNullLogger())
	must(t, err)
	defer func() { must(t, f.Close()) }()
	used := func() bool {
		t.Helper()
		must(t, f.UndoBootstrap())
		used, err := f.Used()
		must(t, err)
		return used
	}
	if used() {
		t.Error("new files count as used")
	}
	must(t, f.Stable.SetUint64([]byte(keyTerm), 1))
	if used() {
		t.Error("a group with a term alone counts as founded")
	}
	must(t, writeTerm(f.Stable, 2))
	if !used() {
		t.Error("a replica forgot that it was in term 2")
	}
	must(t, writeTerm(f.Stable, 1))
	must(t, f.Log.StoreLog(&raft.Log{Index: 1, Term: 1}))
	if !used() {
		t.Error("a group with an entry doesn't count as founded")
	}
	must(t, f.Log.DeleteRange(1, 1))
	must(t, f.Stable.Set([]byte(keyVote), []byte("\x00\x00\x00\x00\x00\x00\x00\x01a")))
	if !used() {
		t.Error("a replica forgot its vote")
	}
}

// TestDamagedBolt flips bits in the pages of a bolt file: the replica remembers its term and votes for nobody else
// in it, or refuses to start.
func TestDamagedBolt(t *testing.T) {
	seed := seeds.New(t)
	r := rand.New(rand.NewPCG(seed, 0))
	log := raft.NewInmemStore()
	must(t, log.StoreLog(&raft.Log{Index: 1, Term: 8}))
	dir := t.TempDir()
	f, err := OpenFiles(dir, false, hclog.NewNullLogger())
	must(t, err)
	s := &voteStore{StableStore: f.Stable}
	for term := uint64(1); term < 9; term++ {
		must(t, s.SetUint64([]byte(keyTerm), term))
		must(t, s.SetUint64([]byte(keyVoteTerm), term))
		must(t, errors.Join(s.Set([]byte(keyVoteCand), []byte("b")), s.writeVote()))
	}
	must(t, f.Close())
	text, err := os.ReadFile(filepath.Join(dir, "raft.db"))
	must(t, err)
	var filled []int // most of a page is empty
	for i, c := range text {
		if c != 0 {
			filled = append(filled, i)
		}
	}
	refused := 0
	for i := range 60 {
		damaged := bytes.Clone(text)
		at := filled[r.IntN(len(filled))]
		damaged[at] ^= 1 << r.IntN(8)
		dir := filepath.Join(t.TempDir(), strconv.Itoa(i)) // bolt keeps what it failed to open
		must(t, os.Mkdir(dir, 0o700))
		must(t, os.WriteFile(filepath.Join(dir, "raft.db"), damaged, 0o600))
		f, err := OpenFiles(dir, false, hclog.NewNullLogger())
		if err != nil {
			refused++
			continue
		}
		f.Log = log
		if err := f.check(hclog.NewNullLogger()); err != nil {
			refused++
		} else {
			s := &voteStore{StableStore: f.Stable}
			term, terr := s.GetUint64([]byte(keyTerm))
			voted, verr := s.GetUint64([]byte(keyVoteTerm))
			if terr != nil || verr != nil || term < 8 || voted != term {
				t.Errorf("seed %d, byte %d: term %d, voted in %d: %v, %v", seed, at, term, voted, terr, verr)
			}
		}
		must(t, f.Close())
	}
	t.Logf("seed %d: %d of 60 were refused", seed, refused)
}

// TestVoteAfterCrash: a replica that restarts knows its vote; after a crash before the vote is written, it votes for
// nobody in that term, and no term goes back.
func TestVoteAfterCrash(t *testing.T) {
	f, err := OpenFiles(t.TempDir(), false, hclog.NewNullLogger())
	must(t, err)
	defer func() { must(t, f.Close()) }()
	s := &voteStore{StableStore: f.Stable}
	must(t, s.SetUint64([]byte(keyTerm), 5))
	must(t, s.SetUint64([]byte(keyVoteTerm), 5))
	must(t, s.Set([]byte(keyVoteCand), []byte("b")))
	restarted := func(want string) {
		t.Helper()
		s = &voteStore{StableStore: f.Stable}
		term, err := s.GetUint64([]byte(keyTerm))
		must(t, err)
		voted, err := s.GetUint64([]byte(keyVoteTerm))
		must(t, err)
		if cand, err := s.Get([]byte(keyVoteCand)); err != nil || voted != term || string(cand) != want {
			t.Errorf("in term %d it voted for %q in %d, %v; want %q", term, cand, voted, err, want)
		}
	}
	must(t, s.writeVote())
	restarted("b")
	must(t, s.SetUint64([]byte(keyTerm), 6))
	must(t, s.SetUint64([]byte(keyVoteTerm), 6))
	must(t, s.Set([]byte(keyVoteCand), []byte("c")))
	restarted(unknownCandidate)
	if err := s.SetUint64([]byte(keyTerm), 4); err == nil {
		t.Error("the term went back")
	}
}

// Only a replica that does not vote may drop the entries after a gap.
func TestRecoveringReplicaDropsLogWithGap(t *testing.T) {
	f, err := OpenFiles(t.TempDir(), false, hclog.NewNullLogger())
	must(t, err)
	defer func() { must(t, f.Close()) }()
	must(t, (&voteStore{StableStore: f.Stable}).SetUint64([]byte(keyTerm), 2))
	must(t, f.Log.StoreLog(&raft.Log{Index: 67, Term: 2}))
	if err := f.check(hclog.NewNullLogger()); !errors.As(err, new(*GapError)) {
		t.Fatalf("a voting replica starts with %v", err)
	}
	must(t, f.Stable.Set([]byte(keyRecovering), []byte("damage")))
	must(t, f.check(hclog.NewNullLogger()))
	if last, err := f.Log.LastIndex(); last != 0 || err != nil {
		t.Errorf("the log ends at %d: %v", last, err)
	}
}
