package moment

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/seeds"
)

// This file archives random histories in which all shards change their leaders several times, with
// or without losing writes. Each write appends a new number to its shard's list. The model records
// the lists after each write, and a restore must return exactly those.

const lastTerm = 4

// history is a simulated server with its archive and its model.
type history struct {
	*world
	term    uint64
	shards  []*historyShard
	files   memory
	targets []target
}

// historyShard is a shard of a history. The records of its member are its current Raft log.
type historyShard struct {
	*member
	numbers   []int            // what each entry appends; 0: nothing
	unwritten []archive.Record // the content of the next log file
}

// target is the state of the model after a write.
type target struct {
	at    int64
	entry entryRef
	lists [][]int
}

func newHistory(t *testing.T, seed uint64, loses bool) *history {
	h := &history{world: &world{t: t, r: rand.New(rand.NewPCG(seed, 0)), now: crashed}, files: memory{archive.AboutName: []byte(`{"format":1}`)}}
	for id := range uint32(3) {
		h.shards = append(h.shards, &historyShard{member: &member{w: h.world, id: id + 1}})
	}
	for h.term = 1; h.term <= lastTerm; h.term++ {
		h.now += 100 + h.r.Int64N(3000)
		crash := loses && h.term > 1 && h.r.IntN(4) > 0
		for _, s := range h.shards {
			h.elect(s, crash && h.r.IntN(4) > 0)
		}
		for range h.r.IntN(16) {
			h.write(h.shards[h.r.IntN(len(h.shards))])
		}
		h.now += 10
		for _, s := range h.shards {
			if loses || h.term == lastTerm || h.r.IntN(2) == 0 { // Otherwise, the successor does it.
				h.upload(s)
			}
		}
	}
	return h
}

// elect starts a shard's next term. A loss sometimes reaches back beyond the previous term.
func (h *history) elect(s *historyShard, loses bool) {
	if own := slices.IndexFunc(s.records, func(r archive.Record) bool { return r.Term == h.term-1 }); loses {
		if h.r.IntN(3) == 0 {
			own = 0
		}
		kept := max(2, own+h.r.IntN(len(s.records)-own))
		s.records, s.numbers = s.records[:kept], s.numbers[:kept]
	}
	s.machine = fsm.New(fsm.Options{Databases: 1, Shard: s.id > 1})
	for _, r := range s.records {
		h.apply(s, r)
	}
	if s.unwritten == nil && h.r.IntN(2) == 0 { // The leader repeats entries, as in an encrypted archive.
		s.unwritten = slices.Clone(s.records[max(0, len(s.records)-h.r.IntN(4)):])
	}
	h.commit(s, 0)
	if h.term == 1 {
		var all fsm.SlotSet
		all.Add(0, 16383)
		h.commit(s, 0, fsm.Own(&all, 1)...)
		h.notePoint(s)
	}
}

// commit appends an entry to a shard's log. Without operations, it is a no-op or a barrier.
func (h *history) commit(s *historyShard, number int, ops ...fsm.Op) {
	r := archive.Record{Index: uint64(len(s.records) + 1), Term: h.term}
	if len(ops) > 0 {
		r.Data = s.entry(0, ops)
	}
	h.apply(s, r)
	s.records, s.numbers, s.unwritten = append(s.records, r), append(s.numbers, number), append(s.unwritten, r)
}

func (h *history) apply(s *historyShard, r archive.Record) {
	if len(r.Data) == 0 {
		return
	}
	if err := s.machine.Apply(r.Index, r.Data, nil); err != nil {
		h.t.Fatal(err)
	}
}

// write commits a write, and sometimes archives a restore point, a log file or a base.
func (h *history) write(s *historyShard) {
	if h.now += 10; h.r.IntN(5) == 0 {
		h.upload(s)
	} else if h.r.IntN(5) == 0 {
		h.notePoint(s)
	}
	h.now += 10
	if h.r.IntN(4) == 0 {
		h.commit(s, 0)
	}
	number := len(h.targets) + 1
	h.commit(s, number, push("list", number))
	after := target{at: h.now + 1, entry: entryRef{s.id, s.machine.Index()}}
	for _, s := range h.shards {
		after.lists = append(after.lists, slices.DeleteFunc(slices.Clone(s.numbers), func(n int) bool { return n == 0 }))
	}
	h.targets = append(h.targets, after)
	if h.r.IntN(5) == 0 {
		h.files[h.name(s, archive.Base, s.machine.Index())] = snapshotOf(h.t, s.machine)
	}
}

func (h *history) name(s *historyShard, kind archive.Kind, index uint64) string {
	return archive.File{Kind: kind, Group: s.id, Index: index, Node: "a", Term: h.term}.Name()
}

func (h *history) notePoint(s *historyShard) {
	s.unwritten = append(s.unwritten, archive.Record{At: h.now, Index: uint64(len(s.records))})
}

func (h *history) upload(s *historyShard) {
	h.notePoint(s)
	name := h.name(s, archive.Log, s.unwritten[0].Index)
	h.files[name], s.unwritten = h.file(s.unwritten), nil
}

// restore returns the list of each shard at a restore target.
func (h *history) restore(a *Archive, w Wish) ([][]int, error) {
	m, err := a.Find(h.t.Context(), w)
	if err != nil {
		return nil, err
	}
	got := make([][]int, len(h.shards))
	return got, a.Replay(h.t.Context(), m, func(s *State) error {
		if slot := s.Machine.Keyspace().DB(0).Slot(hashslot.Of([]byte("list"))); slot.Len() > 0 {
			slot.At(0).List().Each(func(_ int, b []byte) bool {
				n, _ := strconv.Atoi(string(b))
				got[s.Group-1] = append(got[s.Group-1], n)
				return true
			})
		}
		return nil
	})
}

func (h *history) expect(a *Archive, w Wish, want [][]int) {
	h.t.Helper()
	progress := &doubts{Progress: quiet{h.t}}
	a.o.Progress = progress
	if got, err := h.restore(a, w); err != nil || progress.warned || !slices.EqualFunc(got, want, slices.Equal) {
		h.t.Fatalf("%+v: got %v, %v, warned %v, want %v", w, got, err, progress.warned, want)
	}
}

// check restores the state after each write, and before some of those that were not lost.
func (h *history) check() {
	a := open(h.t, h.files)
	for i, after := range h.targets {
		h.expect(a, Wish{At: after.at}, after.lists)
		if n := after.entry.group - 1; slices.Contains(h.shards[n].numbers, i+1) && h.r.IntN(3) == 0 {
			before := slices.Clone(after.lists)
			before[n] = before[n][:len(before[n])-1]
			h.expect(a, Wish{Group: after.entry.group, Before: after.entry.index}, before)
		}
	}
}

// checkExpired deletes the files that precede the base of each shard's last state, and restores it.
func (h *history) checkExpired() {
	files, last := maps.Clone(h.files), h.targets[len(h.targets)-1]
	for _, g := range open(h.t, files).groups {
		if len(g.bases) == 0 {
			continue
		}
		base := g.bases[len(g.bases)-1]
		for _, f := range slices.Concat(g.bases, g.logs) {
			if f.Kind == archive.Base && f != base || f.next != nil && f.next.Index <= base.Index {
				delete(files, f.name)
			}
		}
	}
	h.expect(open(h.t, files), Wish{}, last.lists)
}

// doubts notes whether a restore has warned of lost writes.
type doubts struct {
	Progress
	warned bool
}

func (d *doubts) Say(format string, _ ...any) {
	d.warned = d.warned || strings.Contains(format, "cannot confirm")
}

// checkMissing deletes the first of a leader's log files. A restore must fail or be correct. If
// the label is gone too, a warning is enough.
func (h *history) checkMissing() {
	whole := open(h.t, h.files)
	want, err := h.restore(whole, Wish{})
	if err != nil {
		h.t.Fatal(err)
	}
	for _, g := range whole.groups {
		if f := g.writers[0][0]; f.next != nil {
			files := maps.Clone(h.files)
			delete(files, f.name)
			a := open(h.t, files)
			progress := &doubts{Progress: a.o.Progress}
			a.o.Progress = progress
			if got, err := h.restore(a, Wish{}); err == nil && !progress.warned && !slices.EqualFunc(got, want, slices.Equal) {
				h.t.Fatalf("without %s and its label: got %v, want %v", f.name, got, want)
			}
			files[archive.LabelPrefix+f.name] = nil
			if got, err := h.restore(open(h.t, files), Wish{}); err == nil && !slices.EqualFunc(got, want, slices.Equal) {
				h.t.Fatalf("without %s: got %v, want %v", f.name, got, want)
			}
		}
	}
}

func TestRandomFailovers(t *testing.T) {
	h := newHistory(t, seeds.New(t), false)
	h.check()
	h.checkExpired()
}

func TestRandomCrashes(t *testing.T) {
	for range seeds.Rounds(6) {
		h := newHistory(t, seeds.New(t), true)
		h.check()
		h.checkMissing()
	}
}

// In this history, a base ends with a lost write, and a barrier follows the missing file.
func TestLostBaseBeforeBarrier(t *testing.T) {
	newHistory(t, 2052555251519069173, true).checkMissing()
}
