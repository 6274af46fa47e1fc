package moment

import (
	"bytes"
	"errors"
	"maps"
	"slices"
	"sync"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/fsm"
)

// crashed is the time of the last restore point of term 1. Term 2 begins a second later.
const crashed = 1_800_000_000_100

// logUpTo returns a shard's entries, each followed by a restore point, and the list that they
// build. The entries after kept are of term 2.
func logUpTo(t *testing.T, kept, last uint64) (records []archive.Record, list []int) {
	g := &member{w: newWorld(t, 1), id: 1, machine: fsm.New(fsm.Options{Databases: 1})}
	var all fsm.SlotSet
	all.Add(0, 16383)
	for i := uint64(1); i <= last; i++ {
		term, number := uint64(1), int(i)
		if i > kept {
			term, number = 2, number+1020
		}
		if g.w.now = crashed - 100 + int64(number); i == 1 {
			g.run(fsm.Own(&all, 1)...)
		} else {
			g.run(push("list", number))
			list = append(list, number)
		}
		records = append(records, archive.Record{Index: i, Term: term, Data: g.records[i-1].Data}, archive.Record{At: g.w.now, Index: i})
	}
	return records, list
}

// testReplaced checks archives in which term 1 has the entries up to 100, and term 2 has lost those
// after 80 and continues to last.
func testReplaced(t *testing.T, last uint64) {
	old, before := logUpTo(t, 100, 100)
	now, after := logUpTo(t, 80, last)
	for name, starts := range map[string][2][]uint64{ // the first entry of each file, by term
		"term 2 starts at the loss":     {{1}, {81}},
		"term 2 repeats the file":       {{1}, {1}},
		"term 2 starts before the loss": {{1}, {61, 71, 83}},
		"a whole file is lost":          {{1, 91}, {81}},
	} {
		t.Run(name, func(t *testing.T) {
			w, files := &world{t: t}, memory{archive.AboutName: []byte(`{"format":1}`)}
			for i, records := range [][]archive.Record{old, now} {
				for _, first := range slices.Backward(starts[i]) {
					f := archive.File{Kind: archive.Log, Group: 1, Index: first, Node: "a", Term: uint64(i + 1)}
					files[f.Name()], records = w.file(records[2*(first-1):]), records[:2*(first-1)]
				}
			}
			for at, want := range map[int64][]int{0: after, crashed: before, crashed + 500: before, crashed + 1002: after[:81]} {
				a := open(t, files)
				m, err := a.Find(t.Context(), Wish{At: at})
				if err != nil {
					t.Fatal(err)
				}
				if got, err := lists(a, m); err != nil || !slices.Equal(got["list"], want) {
					t.Errorf("at %d: got %v, %v, want %v", at, got, err, want)
				}
			}
			var terms []uint64
			note := func(r archive.Record) error {
				if r.At == 0 {
					terms = append(terms, r.Term)
				}
				return nil
			}
			err := open(t, files).Each(t.Context(), 1, Part{Since: crashed}, note)
			if err != nil || !slices.Equal(terms, slices.Repeat([]uint64{2}, int(last-80))) {
				t.Errorf("the entries since the crash have the terms %v: %v", terms, err)
			}
			terms = nil
			a := open(t, files)
			if err := a.walk(t.Context(), a.groups[0], 1, 1, note); err != nil || slices.Contains(terms, 2) {
				t.Errorf("the log of term 1 has the terms %v: %v", terms, err)
			}
			r, err := open(t, files).Check(t.Context())
			if err != nil || len(r.Problems) > 0 || len(r.Groups[0].Gaps) > 0 || r.Groups[0].Last != last ||
				!slices.Equal(r.Spans, []Span{{old[1].At, now[len(now)-1].At}}) {
				t.Errorf("Check returns %+v, %v", r, err)
			}
		})
	}
}

func TestReplacedByLongerLog(t *testing.T) { testReplaced(t, 120) }

func TestReplacedByShorterLog(t *testing.T) { testReplaced(t, 85) }

// putLog stores records as a log file, and returns its name.
func putLog(t *testing.T, files memory, shard uint32, term uint64, records []archive.Record) string {
	name := archive.File{Kind: archive.Log, Group: shard, Index: records[0].Index, Node: "a", Term: term}.Name()
	files[archive.AboutName], files[name] = []byte(`{"format":1}`), (&world{t: t}).file(records)
	return name
}

// restoredList returns the list of logUpTo at a restore target.
func restoredList(t *testing.T, files memory, w Wish) ([]int, error) {
	a := open(t, files)
	m, err := a.Find(t.Context(), w)
	if err != nil {
		return nil, err
	}
	got, err := lists(a, m)
	return got["list"], err
}

// withoutPointsBelow removes the restore points that name an entry below index.
func withoutPointsBelow(records []archive.Record, index uint64) []archive.Record {
	return slices.DeleteFunc(slices.Clone(records), func(r archive.Record) bool { return r.At != 0 && r.Index < index })
}

func TestWritesBeforeFirstNewRestorePoint(t *testing.T) {
	old, before := logUpTo(t, 100, 100)
	now, after := logUpTo(t, 80, 95)
	files := memory{}
	putLog(t, files, 1, 1, old)
	putLog(t, files, 1, 2, withoutPointsBelow(now[160:], 90))
	for w, want := range map[Wish][]int{
		{At: crashed + 1000}:   before,
		{At: crashed + 1005}:   after[:83],
		{Group: 1, Before: 85}: after[:83],
	} {
		if got, err := restoredList(t, files, w); err != nil || !slices.Equal(got, want) {
			t.Errorf("%+v: got %v, %v, want %v", w, got, err, want)
		}
	}
}

func TestShardsDropLostEntriesTogether(t *testing.T) {
	old, _ := logUpTo(t, 100, 100)
	now, _ := logUpTo(t, 80, 95)
	files := memory{}
	putLog(t, files, 1, 1, old)
	putLog(t, files, 2, 1, old)
	putLog(t, files, 1, 2, now[160:])
	putLog(t, files, 2, 2, []archive.Record{{Index: 81, Term: 2}, {At: crashed + 1015, Index: 81}})
	for at, want := range map[int64]Cut{crashed + 500: {1: 100, 2: 100}, crashed + 1005: {1: 85, 2: 81}} {
		if m, err := open(t, files).Find(t.Context(), Wish{At: at}); err != nil || !maps.Equal(m.Cut, want) {
			t.Errorf("at %d: got %+v, %v, want %v", at, m, err, want)
		}
	}
}

func TestBaseWithLostEntries(t *testing.T) {
	old, before := logUpTo(t, 90, 90)
	now, after := logUpTo(t, 80, 90)
	machine := fsm.New(fsm.Options{Databases: 1})
	for pair := range slices.Chunk(old, 2) {
		if err := machine.Apply(pair[0].Index, pair[0].Data, nil); err != nil {
			t.Fatal(err)
		}
	}
	var base bytes.Buffer
	z, err := zstd.NewWriter(&base)
	if err != nil {
		t.Fatal(err)
	}
	snapshot := machine.BeginSnapshot()
	defer snapshot.Release()
	_, err = snapshot.WriteTo(z, &sync.Mutex{})
	if err = errors.Join(err, z.Close()); err != nil {
		t.Fatal(err)
	}
	files := memory{archive.File{Kind: archive.Base, Group: 1, Index: 90, Node: "a", Term: 1}.Name(): base.Bytes()}
	putLog(t, files, 1, 1, old)
	putLog(t, files, 1, 2, now[160:])
	for at, want := range map[int64][]int{0: after, crashed: before} {
		if got, err := restoredList(t, files, Wish{At: at}); err != nil || !slices.Equal(got, want) {
			t.Errorf("at %d: got %v, %v, want %v", at, got, err, want)
		}
	}
}

func TestLostEntriesDoNotFillGap(t *testing.T) {
	old, _ := logUpTo(t, 100, 100)
	now, _ := logUpTo(t, 80, 95)
	for _, deleted := range []bool{false, true} {
		files := memory{}
		putLog(t, files, 1, 1, old)
		name := putLog(t, files, 1, 2, now[160:180])
		putLog(t, files, 1, 2, now[180:])
		if files[name] = files[name][:40]; deleted {
			delete(files, name)
			files[archive.LabelPrefix+name] = nil
		}
		var gap *Gap
		if got, err := restoredList(t, files, Wish{}); !errors.As(err, &gap) || gap.From != 81 || gap.To != 90 {
			t.Errorf("deleted %v: got %v, %v, want a gap from 81 to 90", deleted, got, err)
		}
	}
}

func TestLossSpansSeveralFiles(t *testing.T) {
	old, _ := logUpTo(t, 100, 100)
	now, after := logUpTo(t, 80, 95)
	files := memory{}
	putLog(t, files, 1, 1, old[:180])
	putLog(t, files, 1, 1, old[180:])
	putLog(t, files, 1, 2, now[160:170])
	putLog(t, files, 1, 2, now[170:])
	if got, err := restoredList(t, files, Wish{At: crashed + 1003}); err != nil || !slices.Equal(got, after[:82]) {
		t.Errorf("got %v, %v, want %v", got, err, after[:82])
	}
}

func TestShardWithoutLossResumesFirst(t *testing.T) {
	old, _ := logUpTo(t, 100, 100)
	now, _ := logUpTo(t, 80, 95)
	files := memory{}
	putLog(t, files, 1, 1, old[:160])
	putLog(t, files, 2, 1, old)
	putLog(t, files, 1, 2, now[160:])
	putLog(t, files, 2, 2, []archive.Record{{Index: 81, Term: 2}, {At: crashed + 1015, Index: 81}})
	for at, want := range map[int64]Cut{crashed + 500: {1: 80, 2: 100}, crashed + 1005: {1: 85, 2: 81}} {
		if m, err := open(t, files).Find(t.Context(), Wish{At: at}); err != nil || !maps.Equal(m.Cut, want) {
			t.Errorf("at %d: got %+v, %v, want %v", at, m, err, want)
		}
	}
}

// The hash chain of a new leader's first write refers to an entry before the loss, so it matches.
func TestLostEntryDoesNotReplaceNoOp(t *testing.T) {
	old, _ := logUpTo(t, 100, 100)
	now, _ := logUpTo(t, 80, 81)
	files := memory{}
	putLog(t, files, 1, 1, old)
	name := putLog(t, files, 1, 2, []archive.Record{{Index: 81, Term: 2}})
	putLog(t, files, 1, 2, []archive.Record{{Index: 82, Term: 2, Data: now[160].Data}, {At: crashed + 1005, Index: 82}})
	delete(files, name)
	files[archive.LabelPrefix+name] = nil
	if got, err := restoredList(t, files, Wish{}); !errors.As(err, new(*Gap)) {
		t.Errorf("got %v, %v, want a gap", got, err)
	}
}

// A leader that has just stepped down can upload a base that contains entries of its successor.
func TestOnlyBaseOverlapsNextTerm(t *testing.T) {
	old, _ := logUpTo(t, 90, 90)
	now, after := logUpTo(t, 80, 90)
	for lost, records := range map[bool][]archive.Record{false: now[:164], true: old} {
		machine := fsm.New(fsm.Options{Databases: 1})
		for pair := range slices.Chunk(records, 2) {
			if err := machine.Apply(pair[0].Index, pair[0].Data, nil); err != nil {
				t.Fatal(err)
			}
		}
		base := archive.File{Kind: archive.Base, Group: 1, Index: machine.Index(), Node: "a", Term: 1}
		files := memory{base.Name(): snapshotOf(t, machine)}
		putLog(t, files, 1, 2, now[160:])
		if got, err := restoredList(t, files, Wish{}); (err != nil) != lost || !lost && !slices.Equal(got, after) {
			t.Errorf("lost %v: got %v, %v", lost, got, err)
		}
	}
}

func TestLostEntriesDoNotFillUnlabelledGap(t *testing.T) {
	old, _ := logUpTo(t, 100, 100)
	now, _ := logUpTo(t, 80, 95)
	files := memory{}
	putLog(t, files, 1, 1, old)
	putLog(t, files, 1, 2, now[180:])
	if got, err := restoredList(t, files, Wish{}); !errors.As(err, new(*Gap)) {
		t.Errorf("got %v, %v, want a gap", got, err)
	}
}

func TestTargetInMissingFirstFile(t *testing.T) {
	old, _ := logUpTo(t, 100, 100)
	now, _ := logUpTo(t, 80, 95)
	files := memory{}
	putLog(t, files, 1, 1, old)
	putLog(t, files, 1, 2, now[180:])
	for at, want := range map[int64]bool{crashed: false, crashed + 1005: true} {
		a, progress := open(t, files), &doubts{Progress: quiet{t}}
		a.o.Progress = progress
		if _, err := a.Find(t.Context(), Wish{At: at}); err != nil || progress.warned != want {
			t.Errorf("at %d: warned %v, %v, want %v", at, progress.warned, err, want)
		}
	}
}

// warns restores the state at a time, and reports whether that warned of lost writes.
func warns(t *testing.T, files memory, at int64) bool {
	a, progress := open(t, files), &doubts{Progress: quiet{t}}
	a.o.Progress = progress
	m, err := a.Find(t.Context(), Wish{At: at})
	if err == nil {
		_, err = lists(a, m)
	}
	if err != nil {
		t.Fatal(err)
	}
	return progress.warned
}

// The file after the missing one starts with a barrier or with the no-op of a third leader.
func TestEmptyEntryAfterUnlabelledGap(t *testing.T) {
	old, _ := logUpTo(t, 100, 100)
	for _, last := range []uint64{81, 91} { // The missing file has no writes, or ten.
		now, _ := logUpTo(t, 80, last)
		files := memory{}
		putLog(t, files, 1, 1, old)
		write := archive.Record{Index: 92, Term: 2, Data: now[len(now)-2].Data}
		putLog(t, files, 1, 2, []archive.Record{{Index: 91, Term: 2}, write, {At: crashed + 1015, Index: 92}})
		if !warns(t, files, 0) {
			t.Errorf("%d: lost writes were restored without a warning", last)
		}
	}
}

// A leader that crashes during its first upload leaves only a label. Its successor repeats the file.
func TestLabelOfUnfinishedUpload(t *testing.T) {
	old, _ := logUpTo(t, 80, 80)
	unfinished := archive.File{Kind: archive.Log, Group: 1, Index: 1, Node: "a", Term: 2}
	files := memory{archive.LabelPrefix + unfinished.Name(): nil}
	putLog(t, files, 1, 1, old)
	old = withoutPointsBelow(old, 81) // The successor has restarted.
	putLog(t, files, 1, 3, append(old, []archive.Record{{Index: 81, Term: 2}, {Index: 82, Term: 3}, {At: crashed + 1000, Index: 82}}...))
	if warns(t, files, 0) || warns(t, files, crashed+500) {
		t.Error("a complete archive caused a warning")
	}
}

// The file after the missing one starts with a no-op, as it does in a complete archive.
func TestTargetInMissingTerm(t *testing.T) {
	old, _ := logUpTo(t, 100, 100)
	now, _ := logUpTo(t, 80, 90)
	for _, deleted := range []bool{false, true} {
		files := memory{}
		putLog(t, files, 1, 1, old)
		name := putLog(t, files, 1, 2, now[160:])
		putLog(t, files, 1, 3, []archive.Record{{Index: 91, Term: 3}, {At: crashed + 2000, Index: 91}})
		if files[name] = files[name][:40]; deleted {
			delete(files, name)
			files[archive.LabelPrefix+name] = nil
		}
		if !warns(t, files, crashed+1005) {
			t.Errorf("deleted %v: lost writes were restored without a warning", deleted)
		}
	}
}
