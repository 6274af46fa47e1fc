package moment

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/quorate/quorate/agekeys"
	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/seeds"
)

// logsOf returns the names of a group's logs, by their first entries.
func logsOf(m memory, group uint32) (names []string) {
	for _, name := range slices.Sorted(maps.Keys(m)) {
		if f, ok := archive.ParseName(name); ok && f.Kind == archive.Log && f.Group == group {
			names = append(names, name)
		}
	}
	return names
}

// TestTrouble: what an archive lacks is an error that says so, and never another state.
func TestTrouble(t *testing.T) {
	w, whole := withInnerLog(t)
	bare := maps.Clone(whole) // all entries from the first on, and no bases
	maps.DeleteFunc(bare, func(name string, _ []byte) bool { return strings.HasPrefix(name, "base-") })
	middle := w.now - 2500
	restore := func(m memory, at int64) error {
		a, err := Open(context.Background(), m, Options{Progress: quiet{t}})
		if err != nil {
			return err
		}
		found, err := a.Find(context.Background(), Wish{At: at})
		if err != nil {
			return err
		}
		state, err := lists(a, found)
		if err == nil {
			if problem := w.wrong(state, at); problem != "" {
				t.Errorf("another state was restored: %s", problem)
			}
		}
		return err
	}
	logs := logsOf(bare, 2)
	for name, change := range map[string]func(m memory) string{
		"a file is missing": func(m memory) string {
			delete(m, logs[1])
			return "lacks the entries"
		},
		"a file is damaged": func(m memory) string {
			b := bytes.Clone(m[logs[1]])
			b[len(b)/2] ^= 1
			m[logs[1]] = b
			return logs[1]
		},
		"a file ends in the middle": func(m memory) string {
			m[logs[1]] = m[logs[1]][:len(m[logs[1]])/2]
			return logs[1]
		},
		"it is none": func(m memory) string {
			delete(m, archive.AboutName)
			return "file does not exist"
		},
		"it is of a later release": func(m memory) string {
			m[archive.AboutName] = []byte(`{"format":99}`)
			return "use the newer release"
		},
		"the key is missing": func(m memory) string {
			m[logs[0]+".age"] = m[logs[0]]
			delete(m, logs[0])
			return "is encrypted"
		},
	} {
		m := maps.Clone(bare)
		want := change(m)
		// Where files of two leaders have the same nothing is missing.
		if err := restore(m, middle); err == nil && len(logsOf(m, 2)) > 0 && want != logs[1] && want != "lacks the entries" || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", name, err, want)
		}
	}
	if err := restore(whole, middle); err != nil {
		t.Error(err)
	}
	gone := maps.Clone(whole)
	for _, name := range logsOf(whole, 2) {
		delete(gone, name)
	}
	if err := restore(gone, middle); err == nil {
		t.Error("a shard was restored without its logs")
	}
	for at, want := range map[int64]string{w.now + 60_000: "ends before", w.now - 3_600_000: "begins after"} {
		if err := restore(whole, at); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", want, err)
		}
	}
}

// TestEncrypted: who has the key restores as without one, and others hear that they don't have it.
func TestEncrypted(t *testing.T) {
	w := newWorld(t, 2)
	w.simulate([]process{w.client, w.clock})
	key, err := age.GenerateHybridIdentity()
	other, err2 := age.GenerateHybridIdentity()
	if err = errors.Join(err, err2); err != nil {
		t.Fatal(err)
	}
	sealed := memory{}
	for name, text := range w.archive() {
		if name == archive.AboutName {
			sealed[name] = text
			continue
		}
		var b bytes.Buffer
		out, err := age.Encrypt(&b, key.Recipient())
		if err == nil {
			_, err = out.Write(text)
		}
		if err = errors.Join(err, out.Close()); err != nil {
			t.Fatal(err)
		}
		sealed[name+".age"] = b.Bytes()
	}
	for _, c := range []struct {
		key  age.Identity
		want error
	}{{key, nil}, {other, agekeys.ErrWrongIdentity}} {
		a, err := Open(context.Background(), sealed, Options{Identities: []age.Identity{c.key}, Progress: quiet{t}})
		if err != nil {
			t.Fatal(err)
		}
		m, err := a.Find(context.Background(), Wish{})
		if !errors.Is(err, c.want) {
			t.Fatalf("%v, want %v", err, c.want)
		}
		if c.want != nil {
			continue
		}
		found, err := lists(a, m)
		if problem := w.wrong(found, m.At); err != nil || problem != "" {
			t.Errorf("%v, %s", err, problem)
		}
	}
}

// TestSoonAfter: the state before an entry can be restored at once, though other groups have had no moment since, as nothing was written there.
func TestSoonAfter(t *testing.T) {
	w := newWorld(t, 5)
	w.simulate([]process{w.client, w.clock})
	w.now += 20_000
	g := w.groups[3] // that has the key
	g.run(push("oops", 1))
	if g.machine.Keyspace().DB(0).Find(hashslot.Of([]byte("oops")), []byte("oops")) == nil {
		t.Fatal("the key is another group's")
	}
	g.records = append(g.records, archive.Record{At: w.now + 5, Index: g.machine.Index()})
	a := open(t, w.archive())
	m, err := a.Find(context.Background(), Wish{Group: g.id, Before: g.machine.Index()})
	if err != nil {
		t.Fatal(err)
	}
	found, err := lists(a, m)
	if problem := w.wrong(found, w.now-15_000); err != nil || problem != "" || found["oops"] != nil {
		t.Errorf("%v, %s, %v", err, problem, found["oops"])
	}
}

// TestEndedGroup: a group that has given all its slots away counts as one that has ended, also where only its last base says so.
func TestEndedGroup(t *testing.T) {
	w := newWorld(t, 6)
	w.simulate([]process{w.client, w.clock})
	g := w.groups[3]
	for _, live := range []bool{true, false} {
		if !live {
			g.run(fsm.Own(&fsm.SlotSet{}, 9)...)
		}
		index := g.machine.Index()
		g.bases = map[uint64][]byte{index: snapshotOf(t, g.machine)}
		g.run(push("behind", 1))
		g.records = append(g.records, archive.Record{At: w.now + 10, Index: index + 1})
		m := w.archive()
		for _, name := range logsOf(m, g.id) {
			delete(m, name)
		}
		m[archive.File{Kind: archive.Log, Group: g.id, Index: index + 1, Node: "z", Term: 99}.Name()] = w.file(g.records[len(g.records)-2:])
		a := open(t, m)
		of, err := a.groupOf(g.id)
		if err != nil {
			t.Fatal(err)
		}
		if ended, err := a.servesNothing(context.Background(), of); err != nil || ended == live {
			t.Errorf("lives %v: ended %v, %v", live, ended, err)
		}
	}
}

// TestGap: a moment in a gap is refused, with the nearest in front of it, and those behind the next base can be restored.
func TestGap(t *testing.T) {
	w := newWorld(t, 1)
	w.simulate([]process{w.client, w.clock})
	m := w.archive()
	g := w.groups[1]
	logs := logsOf(m, g.id)
	for _, name := range logs {
		delete(m, name)
	}
	maps.DeleteFunc(m, func(name string, _ []byte) bool { f, _ := archive.ParseName(name); return f.Kind == archive.Base })
	third := len(g.records) / 3
	next := func(i int) int {
		for g.records[i].At != 0 {
			i++
		}
		return i
	}
	from, to := next(third), next(2*third)
	name := archive.File{Kind: archive.Log, Group: g.id, Index: 1, Node: "a", Term: 1}
	m[name.Name()] = w.file(g.records[:from])
	name.Index = g.records[to].Index
	m[name.Name()] = w.file(g.records[to:])
	inside := int64(0)
	for _, r := range g.records[from:to] {
		inside = max(inside, r.At)
	}
	a := open(t, m)
	var gap *Gap
	if _, err := a.Find(context.Background(), Wish{At: inside - 50}); !errors.As(err, &gap) || gap.Group != g.id || gap.Before == 0 || gap.Before >= inside {
		t.Errorf("%v", err)
	}
	r, err := a.Check(context.Background())
	if err != nil || len(r.Groups[1].Gaps) != 1 || len(r.Spans) != 1 || r.Spans[0].To >= inside {
		t.Errorf("%v: %+v", err, r)
	}
}

// withInnerLog returns a random archive in which later entries follow the second log file of shard 2.
func withInnerLog(t *testing.T) (*world, memory) {
	for seed := seeds.New(t); ; seed++ {
		w := simulated(t, seed)
		files := w.archive()
		if logs := open(t, files).groups[1].logs; len(logs) > 2 && logs[len(logs)-1].Index > logs[1].Index {
			return w, files
		}
	}
}

// TestEntryOfDamagedFile checks that an entry which cannot be parsed counts as damage if, and only if,
// the checksum at the end of its file is wrong.
func TestEntryOfDamagedFile(t *testing.T) {
	_, m := withInnerLog(t)
	name := logsOf(m, 2)[1]
	for _, want := range []error{fsm.ErrEntry, errAgain} {
		a := open(t, m)
		g, err := a.groupOf(2)
		if err != nil {
			t.Fatal(err)
		}
		f := g.logs[slices.IndexFunc(g.logs, func(f *file) bool { return f.name == name })]
		if _, err = a.records(t.Context(), f, func(archive.Record) error { return fsm.ErrEntry }); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
		m[name][len(m[name])-1] ^= 1
	}
}
