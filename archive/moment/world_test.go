package moment

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// world is a server with several groups in memory, with a clock that jumps from one event to the next. Transactions append their numbers to lists
// in one or several groups, commands about all groups do so while they are held, and slots move.
type world struct {
	t      testing.TB
	r      *rand.Rand
	now    int64
	groups []*member // group 1 is the first
	epoch  uint64
	keys   []string
	owner  map[string]*member
	busy   map[string]bool // keys that a transaction has, or whose slots move
	hold   bool            // nothing begins
	writes []*written
}

// member is a group: its machine and its log.
type member struct {
	w       *world
	id      uint32
	skew    int64 // of its leader's clock
	machine *fsm.Machine
	records []archive.Record
	bases   map[uint64][]byte
}

// written is a transaction that has appended its number to lists.
type written struct {
	number      int
	keys        []string
	sent, acked int64    // 0: it was refused
	part        entryRef // of a command about all groups: one of its entries
}

func newWorld(t testing.TB, seed uint64) *world {
	w := &world{t: t, r: rand.New(rand.NewPCG(seed, 0)), now: 1_800_000_000_000, owner: map[string]*member{}, busy: map[string]bool{}, epoch: 1}
	for id := range uint32(4) {
		g := &member{w: w, id: id + 1, machine: fsm.New(fsm.Options{Databases: 1, Shard: id > 0}), bases: map[uint64][]byte{}}
		g.skew = []int64{0, 0, 20, -20, 3000}[w.r.IntN(5)]
		w.groups = append(w.groups, g)
		var set fsm.SlotSet
		set.Add(uint16(id*4096), uint16(id*4096+4095))
		g.run(fsm.Own(&set, 1)...)
	}
	for i := range 14 {
		key := "list" + strconv.Itoa(i)
		w.keys = append(w.keys, key)
		w.owner[key] = w.groups[hashslot.Of([]byte(key))/4096]
	}
	return w
}

// run has an entry with steps applied.
func (g *member) run(ops ...fsm.Op) { g.runHeld(0, ops...) }

// entry encodes operations as the next log entry.
func (g *member) entry(hold uint64, ops []fsm.Op) []byte {
	m := g.machine
	h := fsm.Header{Rules: rules.Newest, Time: max(m.Now(), g.w.now+g.skew), Seed: g.w.r.Uint64(), Origin: 1, Applied: m.Index(), Chain: m.Chain()}
	data := fsm.AppendHeader(nil, h)
	if hold != 0 {
		data = fsm.AppendHeld(data, hold)
	}
	data, _ = fsm.AppendUnit(data, &fsm.Unit{Ops: ops, Reply: &resp.Writer{}}, 0, h.Time, h.Applied)
	return data
}

func (g *member) runHeld(hold uint64, ops ...fsm.Op) {
	m, data := g.machine, g.entry(hold, ops)
	if err := m.Apply(m.Index()+1, data, nil); err != nil {
		g.w.t.Fatal(err)
	}
	g.records = append(g.records, archive.Record{Index: m.Index(), Term: 1, Data: data})
}

// process is something that takes time: wait lets others go on for some ms.
type process func(wait func(ms int64))

var errStopped = errors.New("the test has failed elsewhere")

// simulate runs processes one after the other, each when its time has come, until none is left.
func (w *world) simulate(all []process) {
	type running struct {
		at   int64
		next func() (int64, bool)
	}
	var active []*running
	for _, p := range all {
		next, stop := iter.Pull(func(yield func(int64) bool) {
			defer func() {
				if why := recover(); why != nil && why != errStopped {
					panic(why)
				}
			}()
			p(func(ms int64) {
				if !yield(ms) {
					panic(errStopped)
				}
			})
		})
		defer stop()
		active = append(active, &running{w.now, next})
	}
	for len(active) > 0 {
		first := slices.MinFunc(active, func(a, b *running) int { return int(a.at - b.at) })
		w.now = max(w.now, first.at)
		ms, more := first.next()
		if first.at = w.now + ms; !more {
			active = slices.DeleteFunc(active, func(r *running) bool { return r == first })
		}
	}
}

// take waits until keys are free, and has them.
func (w *world) take(wait func(int64), keys []string) {
	for w.hold || slices.ContainsFunc(keys, func(k string) bool { return w.busy[k] }) {
		wait(1)
	}
	for _, k := range keys {
		w.busy[k] = true
	}
}

func (w *world) release(keys ...string) {
	for _, k := range keys {
		delete(w.busy, k)
	}
}

func (w *world) some(n int) (keys []string) {
	for _, i := range w.r.Perm(len(w.keys))[:n] {
		keys = append(keys, w.keys[i])
	}
	return keys
}

func push(key string, number int) fsm.Op {
	return fsm.Op{Cmd: fsm.CommandOf("RPUSH"), Args: [][]byte{[]byte("RPUSH"), []byte(key), []byte(strconv.Itoa(number))}, Slot: int(hashslot.Of([]byte(key)))}
}

// client sends transactions.
func (w *world) client(wait func(int64)) {
	for range 60 {
		wait(w.r.Int64N(60))
		keys := w.some(1 + w.r.IntN(3))
		w.take(wait, keys)
		tx := &written{number: len(w.writes), keys: keys, sent: w.now}
		w.writes = append(w.writes, tx)
		wait(w.r.Int64N(3))
		w.transact(wait, tx)
	}
}

// transact is what package lending does.
func (w *world) transact(wait func(int64), tx *written) {
	parts := map[*member][]string{}
	for _, k := range tx.keys {
		parts[w.owner[k]] = append(parts[w.owner[k]], k)
	}
	var pushes []fsm.Op
	for _, k := range tx.keys {
		pushes = append(pushes, push(k, tx.number))
	}
	var in []*member
	for _, g := range w.groups {
		if parts[g] != nil {
			in = append(in, g)
		}
	}
	w.r.Shuffle(len(in), func(i, j int) { in[i], in[j] = in[j], in[i] }) // Any shard can coordinate.
	home := in[len(in)-1]
	if len(in) == 1 {
		home.run(fsm.Op{Tx: pushes, Slot: -1})
		tx.acked = w.now
		w.release(tx.keys...)
		return
	}
	across := fsm.Across{ID: fmt.Sprintf("%032x", tx.number), Node: "n", Home: home.id}
	var loans []fsm.Loan
	for _, g := range in[:len(in)-1] {
		var needed []fsm.NeededKey
		for _, k := range parts[g] {
			needed = append(needed, fsm.NeededKey{Key: []byte(k), Writes: true})
		}
		g.run(fsm.Lend(&across, needed, nil))
		loan, ok := g.machine.KeyLoans.Loan(across.ID, needed)
		if !ok {
			w.t.Fatal("nothing was lent")
		}
		loan.Group = g.id
		loans = append(loans, loan)
		wait(w.r.Int64N(6))
	}
	refused := w.r.IntN(10) == 0
	if refused {
		home.run(fsm.Never(&across))
	} else {
		home.run(fsm.Op{Tx: pushes, Slot: -1, Borrowed: &fsm.Borrowed{Tx: across, Loans: loans}})
		tx.acked = w.now
	}
	w.release(parts[home]...)
	for _, g := range in[:len(in)-1] {
		wait(w.r.Int64N(10))
		number, changed := home.machine.KeyLoans.Owed(across.ID, g.id)
		if (number == 0) != refused {
			w.t.Fatal("home owes nothing after a transaction")
		}
		g.run(fsm.TakeBack(across.ID, number, changed))
		w.release(parts[g]...)
		wait(w.r.Int64N(3))
		if !refused {
			home.run(fsm.Paid(across.ID, g.id))
		}
	}
}

// everywhere runs commands about all groups, which are held meanwhile.
func (w *world) everywhere(wait func(int64)) {
	for i := range 8 {
		wait(w.r.Int64N(500))
		w.hold = true
		for len(w.busy) > 0 {
			wait(1)
		}
		tx := &written{number: len(w.writes), sent: w.now}
		w.writes = append(w.writes, tx)
		for _, n := range w.r.Perm(len(w.groups)) {
			wait(w.r.Int64N(8))
			for _, k := range w.keys {
				if w.owner[k] == w.groups[n] {
					tx.keys = append(tx.keys, k)
					w.groups[n].runHeld(uint64(i+1), push(k, tx.number))
					if tx.part.index == 0 {
						tx.part = entryRef{w.groups[n].id, w.groups[n].machine.Index()}
					}
				}
			}
		}
		tx.acked, w.hold = w.now, false
	}
}

// mover moves slots: see slots/shift.go.
func (w *world) mover(wait func(int64)) {
	for try := range uint32(20) {
		wait(w.r.Int64N(150))
		key := w.some(1)
		w.take(wait, key)
		from, to := w.owner[key[0]], w.groups[w.r.IntN(len(w.groups))]
		if one := "slots of " + strconv.Itoa(int(from.id)); from == to || w.busy[one] {
			w.release(key...)
			continue
		} else { // a group gives slots away in one attempt at a time
			w.busy[one] = true
			key = append(key, one)
		}
		var set fsm.SlotSet
		slot := hashslot.Of([]byte(key[0]))
		set.Add(slot, slot)
		_, epoch := from.machine.Owned()
		ticket := fsm.Ticket("move", from.id, epoch, 1, try)
		to.run(fsm.Take(ticket, &set)...)
		to.run(fsm.Clear(ticket, 100))
		out := from.machine.Transfer.BeginOutgoing(&set)
		piece := func(n uint64, next func([]byte, int) ([]byte, int, bool, error)) {
			b, _, _, err := next(nil, 1<<20)
			ops, err2 := fsm.Incoming(b)
			if err := errors.Join(err, err2); err != nil {
				w.t.Fatal(err)
			}
			to.run(fsm.Into(ticket, n, ops))
		}
		piece(1, out.Next)
		wait(w.r.Int64N(30))
		from.run(fsm.Seal(&set)...)
		wait(w.r.Int64N(5))
		piece(2, out.Again)
		out.End()
		wait(w.r.Int64N(5))
		w.epoch++ // a leader goes by the newest map
		steps := []func(){func() {
			_, sealed := from.machine.Transfer.Sealed()
			owned, _ := from.machine.Owned()
			from.run(fsm.Lift(sealed, owned, w.epoch)...)
			from.run(fsm.Purge(&set, 100)...)
		}, func() { to.run(fsm.Gain(&set, w.epoch)...) }}
		first := w.r.IntN(2)
		steps[first]()
		wait(w.r.Int64N(20))
		steps[1-first]()
		w.owner[key[0]] = to
		w.release(key...)
	}
}

// clock notes moments, as servers do, and sometimes a base.
func (w *world) clock(wait func(int64)) {
	for range 45 {
		wait(100)
		for _, g := range w.groups {
			g.records = append(g.records, archive.Record{At: w.now, Index: g.machine.Index()})
			if w.r.IntN(20) == 0 {
				g.bases[g.machine.Index()] = snapshotOf(w.t, g.machine)
			}
		}
	}
}

// snapshotOf returns a base.
func snapshotOf(t testing.TB, m *fsm.Machine) []byte {
	var b bytes.Buffer
	z, err := zstd.NewWriter(&b)
	if err != nil {
		t.Fatal(err)
	}
	s := m.BeginSnapshot()
	_, err = s.WriteTo(z, &sync.Mutex{})
	s.Release()
	if err = errors.Join(err, z.Close()); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// memory is a place in memory.
type memory map[string][]byte

func (m memory) Files(context.Context) (map[string]int64, error) {
	sizes := map[string]int64{}
	for name, b := range m {
		sizes[name] = int64(len(b))
	}
	return sizes, nil
}

func (m memory) Open(_ context.Context, name string) (io.ReadCloser, error) {
	b, ok := m[name]
	if !ok {
		return nil, fs.ErrNotExist
	}
	return io.NopCloser(bytes.NewReader(b)), nil
}

// archive writes what the groups have into files of several leaders, which overlap.
func (w *world) archive() memory {
	about, _ := json.Marshal(archive.About{Format: archive.Format, Server: "world", Databases: 1})
	m := memory{archive.AboutName: about}
	for _, g := range w.groups {
		term, first := uint64(1), 0
		for first < len(g.records) {
			end := min(len(g.records), first+20+w.r.IntN(200))
			for end < len(g.records) && g.records[end].At != 0 { // a file begins with an entry
				end++
			}
			name := archive.File{Kind: archive.Log, Group: g.id, Index: g.records[first].Index, Node: "n" + strconv.Itoa(int(term)), Term: term}
			m[name.Name()] = w.file(g.records[first:end])
			if w.r.IntN(4) == 0 { // the next leader begins with this file again
				term++
				continue
			}
			first = end
		}
		for index, b := range g.bases {
			m[archive.File{Kind: archive.Base, Group: g.id, Index: index, Node: "n1", Term: 1}.Name()] = b
		}
	}
	return m
}

func (w *world) file(records []archive.Record) []byte {
	var b bytes.Buffer
	out, err := archive.NewWriter(&b)
	for _, r := range records {
		err = errors.Join(err, out.Write(r))
	}
	if err = errors.Join(err, out.Close()); err != nil {
		w.t.Fatal(err)
	}
	return b.Bytes()
}
