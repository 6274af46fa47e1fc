package converge_test

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/quorate/quorate/fsm/cells"
	"github.com/quorate/quorate/fsm/converge"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/listpack"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/fsm/stamp"
)

// key is the only key that the tests use. They store it in slot 0 of database 0.
var key = []byte("k")

// region is one region's version of the slot. It stands in for the state machine: it runs the few
// commands that the tests need, and maintains the slot's version vector.
type region struct {
	converge.Host // nil: the methods that are not implemented below must not be called

	t      *testing.T
	ks     *keyspace.Keyspace
	slot   converge.Slot
	vector stamp.Vector
	ran    []string // the commands that the last merge ran
}

// delta is the replicated form of a write.
type delta struct {
	body []byte
	at   stamp.Stamp
	seen stamp.Vector // the writer's vector, including this write
}

// keyspaces are reused, because allocating their 16384 slots would take most of the tests' time.
var keyspaces = sync.Pool{New: func() any { return keyspace.New(1, keyspace.DefaultLimits()) }}

func emptyKeyspace(t *testing.T) *keyspace.Keyspace {
	ks := keyspaces.Get().(*keyspace.Keyspace)
	t.Cleanup(func() {
		for _, db := range []int{0, keyspace.Aside} {
			for ks.DB(db).Len() > 0 {
				ks.Delete(db, 0, []byte(ks.DB(db).ByRank(0).Key()))
			}
		}
		ks.Settle()
		keyspaces.Put(ks)
	})
	return ks
}

// newRegion returns region number n. Its clock is ahead of those with lower numbers, so its writes
// are the later ones in a conflict.
func newRegion(t *testing.T, n int) *region {
	origin := stamp.First(stamp.LifeOf(0, 1))
	r := &region{t: t, ks: emptyKeyspace(t), vector: stamp.Vector{{Stamp: origin}}}
	r.slot = converge.Slot{
		Host: r, Keyspace: r.ks, Origin: origin, Life: stamp.LifeOf(n, 1), Now: int64(1000 + n),
		DefersExpiry: true,
	}
	return r
}

func (r *region) entry() *keyspace.Entry { return r.ks.DB(0).Find(0, key) }

func (r *region) Changed([]byte) {}

func (r *region) ExpireAt(_ int, e *keyspace.Entry) int64 { return e.ExpireAt() }

func (r *region) EachKey(_ uint16, visit func(int, []byte)) {
	if r.entry() != nil {
		visit(0, key)
	}
}

func (r *region) Run(_ int, args [][]byte) bool {
	r.ran = append(r.ran, string(bytes.Join(args, []byte(" "))))
	r.execute(string(args[0]), args[2:])
	return true
}

func (r *region) number(text []byte) int64 {
	n, ok := keyspace.ParseInt(text)
	if !ok {
		r.t.Fatalf("%q is not an integer", text)
	}
	return n
}

// modify returns the key's entry for writing. A missing key is created with the value empty.
func (r *region) modify(empty keyspace.Value) *keyspace.Entry {
	e := r.entry()
	if e == nil {
		return r.ks.Add(0, 0, key, empty)
	}
	r.ks.Modify(0, 0, e)
	return e
}

// execute runs a command on the key, and returns its mutation records.
func (r *region) execute(name string, args [][]byte) []converge.Deed {
	defer r.ks.Settle()
	switch name {
	case "DEL":
		r.ks.Delete(0, 0, key)
		return []converge.Deed{converge.Replace()}
	case "SET":
		r.ks.Set(0, 0, key, keyspace.NewString(args[0]), false)
		if len(args) == 3 { // PXAT
			r.ks.SetExpire(0, 0, key, r.number(args[2]))
		}
		return []converge.Deed{converge.Replace()}
	case "INCRBY":
		before, e := []byte("0"), r.entry()
		if e != nil {
			before = bytes.Clone(e.Str(nil))
		}
		r.ks.Set(0, 0, key, keyspace.NewInt(r.number(before)+r.number(args[0])), true)
		return []converge.Deed{converge.Count(keyspace.KindString, nil, before, e != nil)}
	case "PEXPIREAT":
		r.ks.SetExpire(0, 0, key, r.number(args[0]))
		return []converge.Deed{converge.Time()}
	case "PERSIST":
		r.ks.Persist(0, 0, key)
		return []converge.Deed{converge.Time()}
	}
	records := r.editCollection(name, args)
	if len(r.elements()) == 0 {
		r.ks.Delete(0, 0, key)
	}
	return records
}

// editCollection is the part of execute for sets, hashes and lists.
func (r *region) editCollection(name string, args [][]byte) (records []converge.Deed) {
	limits := &r.ks.Limits
	set := func() *keyspace.Set { return r.modify(keyspace.NewSetValue(&keyspace.Set{})).Set() }
	hash := func() *keyspace.Hash { return r.modify(keyspace.NewHashValue(&keyspace.Hash{})).Hash() }
	list := func() *keyspace.List {
		l := r.modify(keyspace.NewListValue(&keyspace.List{})).List()
		records = append(records, converge.See(l.Len()))
		return l
	}
	for ; len(args) > 0; args = args[1:] {
		var record converge.Deed
		switch arg := args[0]; name {
		case "SADD":
			set().Add(arg, limits)
			record = converge.Put(keyspace.KindSet, arg)
		case "SREM":
			set().Remove(arg)
			record = converge.Put(keyspace.KindSet, arg)
		case "HSET":
			hash().Set(arg, args[1], limits)
			record, args = converge.Put(keyspace.KindHash, arg), args[1:]
		case "HDEL":
			hash().Delete(arg)
			record = converge.Put(keyspace.KindHash, arg)
		case "LPUSH":
			list().PushLeft(arg, limits)
			record = converge.Splice(0, 0, arg)
		case "RPUSH":
			list().PushRight(arg, limits)
			record = converge.Splice(converge.End, 0, arg)
		case "LPOP":
			list().Trim(int(r.number(arg)), -1)
			record = converge.Splice(0, int(r.number(arg)))
		case "RPOP":
			list().Trim(0, -1-int(r.number(arg)))
			record = converge.Splice(converge.End, int(r.number(arg)))
		case "LSET":
			list().Set(int(r.number(arg)), args[1], limits)
			record, args = converge.Splice(int(r.number(arg)), 1, args[1]), args[1:]
		default:
			r.t.Fatalf("the test host does not implement %s", name)
		}
		records = append(records, record)
		r.ks.Settle()
	}
	return records
}

// elements returns the content of the key, which must exist. Only a list keeps its order.
func (r *region) elements() (all []string) {
	switch e := r.entry(); e.Kind() {
	case keyspace.KindList:
		e.List().Each(func(_ int, v []byte) bool { all = append(all, string(v)); return true })
		return all
	case keyspace.KindSet:
		for i := range e.Set().Len() {
			all = append(all, string(e.Set().At(i, new(listpack.Scratch))))
		}
	case keyspace.KindHash:
		e.Hash().Each(func(f, v []byte) bool { all = append(all, fmt.Sprintf("%s=%s", f, v)); return true })
	default:
		all = []string{string(e.Str(nil))}
	}
	slices.Sort(all)
	return all
}

// visible describes what a client would read, for example "set a b until 5000".
func (r *region) visible() string {
	e := r.entry()
	if e == nil {
		return "none"
	}
	text := e.Kind().String() + " " + strings.Join(r.elements(), " ")
	if e.ExpireAt() != 0 {
		text += " until " + strconv.FormatInt(e.ExpireAt(), 10)
	}
	return text
}

func (r *region) expect(want string) {
	r.t.Helper()
	if got := r.visible(); got != want {
		r.t.Errorf("region %d has %q, want %q", r.slot.Life.Region(), got, want)
	}
}

// write runs a client's command as one log entry.
func (r *region) write(command string) *delta {
	args := bytes.Fields([]byte(command))
	return r.commit(r.execute(string(args[0]), args[2:])...)
}

// expire advances the clock past the key's deadline and removes the key, as the state machine does.
func (r *region) expire() *delta {
	e := r.entry()
	record := converge.Lapse(e.ExpireAt(), rdb.AppendWholeDump(nil, &e.Value))
	r.slot.Now = e.ExpireAt() + 1
	r.execute("DEL", nil)
	return r.commit(record)
}

// commit ends a log entry. It returns nil if there is nothing to replicate.
func (r *region) commit(records ...converge.Deed) *delta {
	var text []byte
	for _, record := range records {
		text = record.Append(text, 0, key)
	}
	at := stamp.Next(r.slot.Now, r.vector.Newest(), r.slot.Life)
	body, writes := r.slot.Write(text, at)
	if writes == 0 {
		return nil
	}
	r.vector = r.vector.With(at, writes)
	return &delta{body, at, slices.Clone(r.vector)}
}

func allowAll(int, []byte, [][]byte) bool { return true }

// merge applies a delta, or a copy of the whole slot if d.at is 0.
func (r *region) merge(d *delta) {
	r.t.Helper()
	r.ran = nil
	body, ok := converge.ParseBody(d.body, d.at, allowAll)
	meeting := cells.Meeting{Own: r.vector, Theirs: d.seen}
	if !ok || !r.slot.Take(&body, d.at == 0, meeting, func(int, []byte, converge.Deed) {}) {
		r.t.Fatalf("cannot merge %q (parsed: %t)", d.body, ok)
	}
	r.vector = r.vector.Join(d.seen)
}

// copyFrom merges the whole slot of another region, as a region does that has missed deltas.
func (r *region) copyFrom(other *region) {
	r.t.Helper()
	r.merge(&delta{body: other.slot.Copy(r.vector), seen: other.vector})
}
