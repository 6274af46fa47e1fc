package moment

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/seeds"
)

// quiet is who isn't interested in progress.
type quiet struct{ t testing.TB }

func (quiet) Begin(string, int64)              {}
func (quiet) Add(int64)                        {}
func (q quiet) Say(format string, args ...any) { q.t.Logf(format, args...) }

func simulated(t testing.TB, seed uint64) *world {
	w := newWorld(t, seed)
	w.simulate([]process{w.client, w.client, w.client, w.client, w.everywhere, w.mover, w.mover, w.clock})
	return w
}

func open(t testing.TB, m memory) *Archive {
	t.Helper()
	a, err := Open(context.Background(), m, Options{Progress: quiet{t}})
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// lists returns what each list has at a moment.
func lists(a *Archive, m *Moment) (map[string][]int, error) {
	type part struct {
		values        map[string][]int
		serves, gives fsm.SlotSet
		epoch         uint64
	}
	var parts []part
	var all fsm.SlotSet
	err := a.Replay(context.Background(), m, func(s *State) error {
		p := part{values: map[string][]int{}}
		serves, epoch := s.Machine.Owned()
		p.serves, p.epoch = *serves, epoch
		if s.Sealed != nil {
			p.gives, p.serves = *s.Sealed, *without(serves, s.Sealed)
		}
		if !all.Join(&p.serves) {
			return errors.New("two groups serve a slot")
		}
		db := s.Machine.Keyspace().DB(0)
		for slot := range uint16(hashslot.Count) {
			for i := range db.Slot(slot).Len() {
				e := db.Slot(slot).At(i)
				var numbers []int
				e.List().Each(func(_ int, b []byte) bool {
					n, _ := strconv.Atoi(string(b))
					numbers = append(numbers, n)
					return true
				})
				p.values[string([]byte(e.Key()))] = numbers
			}
		}
		parts = append(parts, p)
		return nil
	})
	if err != nil {
		return nil, err
	}
	// The later owner supplies a slot that two shards have sealed. Package backup refuses such a cut.
	slices.SortStableFunc(parts, func(p, q part) int { return int(p.epoch) - int(q.epoch) })
	found := map[string][]int{}
	for _, p := range parts {
		for key, numbers := range p.values {
			slot := hashslot.Of([]byte(key))
			if p.serves.Has(slot) || p.gives.Has(slot) && !all.Has(slot) {
				found[key] = numbers
			}
		}
	}
	for _, p := range parts {
		all.Join(&p.gives)
	}
	if !all.All() {
		return nil, errors.New("nobody has a slot")
	}
	return found, nil
}

// wrong says what isn't as it was at a moment; "": nothing.
func (w *world) wrong(lists map[string][]int, at int64) string {
	const late, early = 400, 150 // ms by which moments and clocks may be wrong
	for _, tx := range w.writes {
		there := 0
		for _, k := range tx.keys {
			if n := count(lists[k], tx.number); n > 1 {
				return fmt.Sprintf("transaction %d is there %d times", tx.number, n)
			} else {
				there += n
			}
		}
		switch {
		case there > 0 && tx.acked == 0:
			return fmt.Sprintf("transaction %d was refused, and is there", tx.number)
		case there > 0 && there < len(tx.keys):
			return fmt.Sprintf("transaction %d is split: %d of %d", tx.number, there, len(tx.keys))
		case there > 0 && tx.sent > at+early:
			return fmt.Sprintf("transaction %d came %d ms later", tx.number, tx.sent-at)
		case there == 0 && tx.acked != 0 && tx.acked < at-late:
			return fmt.Sprintf("transaction %d is missing, which was answered %d ms earlier", tx.number, at-tx.acked)
		}
	}
	return ""
}

func count(all []int, n int) (times int) {
	for _, one := range all {
		if one == n {
			times++
		}
	}
	return times
}

// TestMoments: whatever was under way, a moment has transactions as a whole or not at all, and what was answered before.
func TestMoments(t *testing.T) {
	for range 2 {
		w := simulated(t, seeds.New(t))
		a := open(t, w.archive())
		for range 15 {
			at := w.now - 200 - w.r.Int64N(4000)
			m, err := a.Find(context.Background(), Wish{At: at})
			if err != nil {
				t.Fatal(err)
			}
			found, err := lists(a, m)
			if err != nil {
				t.Fatalf("%s: %v", Text(at), err)
			}
			if problem := w.wrong(found, at); problem != "" {
				t.Fatalf("%s: %s", Text(at), problem)
			}
		}
	}
}

// TestBefore: in front of an entry there is everything that came before it, and nothing of the command about all groups to which it belongs.
func TestBefore(t *testing.T) {
	w := simulated(t, seeds.New(t))
	a := open(t, w.archive())
	for _, tx := range w.writes {
		if tx.part.index == 0 || tx.sent < w.writes[0].sent+200 { // there is no moment yet
			continue
		}
		m, err := a.Find(context.Background(), Wish{Group: tx.part.group, Before: tx.part.index})
		if err != nil {
			t.Fatal(err)
		}
		found, err := lists(a, m)
		if err != nil {
			t.Fatal(err)
		}
		if problem := w.wrong(found, tx.sent); problem != "" || slices.Contains(found[tx.keys[0]], tx.number) {
			t.Errorf("before command %d: %s", tx.number, problem)
		}
	}
	if _, err := a.Find(context.Background(), Wish{Group: 2, Before: 1 << 40}); err == nil {
		t.Error("an entry was found that isn't there")
	}
}

// TestMistakes: the test above notices when a kind of link is forgotten.
func TestMistakes(t *testing.T) {
	kinds := map[string]func(map[uint32][]Step) []Link{"loans": transactionLinks, "together": allKeysLinks, "owners": migrationLinks}
	for forgotten := range kinds {
		if !noticed(t, forgotten, kinds) {
			t.Errorf("nobody notices that %s are forgotten", forgotten)
		}
	}
}

func noticed(t *testing.T, forgotten string, kinds map[string]func(map[uint32][]Step) []Link) bool {
	for range 5 {
		w := simulated(t, seeds.New(t))
		a := open(t, w.archive())
		for range 40 {
			m := &Moment{At: w.now - 200 - w.r.Int64N(4000), Ended: map[uint32]bool{}}
			steps, _, err := a.scanAround(context.Background(), m, 2000)
			if err != nil {
				t.Fatal(err)
			}
			var links []Link
			for name, of := range kinds {
				if name != forgotten {
					links = slices.Concat(links, of(steps))
				}
			}
			m.Cut.Lower(links)
			if found, err := lists(a, m); err != nil || w.wrong(found, m.At) != "" {
				return true
			}
		}
	}
	return false
}
