package fsm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/slab"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/test/seeds"
)

// randomSteps calls run with random commands on a machine that has executed those before.
func randomSteps(t *testing.T, count int, run func(m *Machine, op Op, apply func() *resp.Writer)) {
	seed := *keysUsedSeed
	if seed == 0 {
		seed = seeds.New(t)
	}
	t.Logf("again with: -keys-seed %d", seed)
	r := rand.New(rand.NewPCG(seed, 7))
	g := newGenerator(r)
	m := New(Options{Databases: g.dbs})
	now := int64(scriptTime)
	for index := uint64(1); index <= uint64(count); index++ {
		now += r.Int64N(20)
		g.now = now
		op := g.op()
		run(m, op, func() *resp.Writer {
			u := &Unit{Ops: []Op{op}, Reply: &resp.Writer{Proto: 2}}
			data, _ := AppendUnit(AppendHeader(nil, Header{Rules: rules.Newest, Time: now, Seed: index}), u, 0, now, index-1)
			if err := m.Apply(index, data, []*Unit{u}); err != nil {
				t.Fatal(err)
			}
			return u.Reply
		})
	}
}

// TestNeededKeys: no command looks a key up that it isn't said to need, nor changes one that it is said to read.
func TestNeededKeys(t *testing.T) {
	if !slab.Poison {
		t.Skip("needs -tags hooks or -race")
	}
	defer func() { keyspace.LookedUp = nil }()
	reported := map[string]bool{}
	randomSteps(t, 40_000, func(m *Machine, op Op, apply func() *resp.Writer) {
		needed := op.NeededKeys(m.ks.Databases())
		for _, key := range linkedKeys(m, &op) {
			needed = append(needed, NeededKey{DB: op.DB, Key: []byte(key), Writes: op.writesLinks()})
		}
		var used, changed []string
		keyspace.LookedUp = func(key []byte) { used = append(used, string(key)) }
		m.Events = changesOnly(func(db int, key string) { changed = append(changed, fmt.Sprint(db, " ", key)) })
		reply := apply()
		keyspace.LookedUp = nil
		name := op.Cmd.FullName()
		carried, _ := op.Wrapped()
		if len(needed) == 0 || reported[name] || slices.ContainsFunc(append(carried, op), usesUnnamed) {
			return // of all keys, or those that nobody can name
		}
		for _, k := range used {
			if !slices.ContainsFunc(needed, func(n NeededKey) bool { return string(n.Key) == k }) && !keptBy(&op, k) {
				reported[name] = true
				t.Errorf("%.300q looks up %q: %.100q", op.Args, k, reply.Buf)
			}
		}
		for _, k := range changed {
			if !slices.ContainsFunc(needed, func(n NeededKey) bool { return n.Writes && fmt.Sprint(n.DB, " ", string(n.Key)) == k }) {
				reported[name] = true
				t.Errorf("%.300q in database %d changes %q: %.100q", op.Args, op.DB, k, reply.Buf)
			}
		}
	})
}

// usesUnnamed reports whether a command may use keys that its arguments don't name.
func usesUnnamed(op Op) bool {
	return op.Cmd.Name == "SORT" || op.Cmd.Name == "SORT_RO" || op.Cmd.RunsScript() || op.Cmd.ACL != 0 && op.Cmd.Group == "scripting"
}

// TestNeededOnce: keys that come twice are one, also when they are many.
func TestNeededOnce(t *testing.T) {
	op := Op{Cmd: writeNamed("MSET"), Args: [][]byte{[]byte("MSET")}}
	for i := range 200 {
		op.Args = append(op.Args, fmt.Appendf(nil, "%d", i%100), []byte("v"))
	}
	keys := op.NeededKeys(1, NeededKey{Key: []byte("7")}, NeededKey{Key: []byte("x")})
	if len(keys) != 101 || !keys[0].Writes || keys[1].Writes {
		t.Errorf("%d keys: %v", len(keys), keys[:2])
	}
}
