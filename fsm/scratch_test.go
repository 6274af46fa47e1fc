package fsm

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// TestScratch: a read on the values of its keys alone replies what it does on the machine that has them.
func TestScratch(t *testing.T) {
	p := NewScratchPool(Options{Databases: 3})
	ran, reported := map[string]int{}, map[string]bool{}
	randomSteps(t, 12_000, func(m *Machine, op Op, apply func() *resp.Writer) {
		name := op.Cmd.FullName()
		// The order of elements that have none depends on how they came.
		if !op.Movable() || op.Cmd.MayWait(op.Args) || strings.HasSuffix(op.Cmd.Name, "SCAN") || strings.Contains(op.Cmd.Name, "RAND") {
			apply()
			return
		}
		now := m.now
		want := &Unit{Ops: []Op{op}, Reply: &resp.Writer{Proto: 3}}
		if !m.Read(want, now, 5) || want.Ops[0].Cmd != op.Cmd {
			return // it has something to store
		}
		var values []HeldKey
		for _, k := range op.NeededKeys(3) {
			h := m.dumpKey(k.DB, k.Key)
			if h.ExpireAt != 0 && h.ExpireAt <= now {
				h.Value, h.ExpireAt = nil, 0
			}
			if h.Value != nil {
				v, err := h.value()
				if err != nil {
					t.Fatal(err)
				}
				if v.Encoding() != m.ks.DB(k.DB).Find(hashslot.Of(k.Key), k.Key).Encoding() {
					return // SORT has left the large form, in which SCAN goes another way
				}
			}
			values = append(values, h)
		}
		got := &Unit{Ops: []Op{op}, Reply: &resp.Writer{Proto: 3}}
		_, ok, err := p.Read(got, values, rules.Newest, now, 5)
		if err != nil {
			t.Fatal(err)
		}
		if ok {
			ran[name]++
		}
		if op.Cmd.Group == "set" {
			for _, w := range []*resp.Writer{got.Reply, want.Reply} {
				lines := bytes.Split(w.Buf, []byte("\r\n"))
				slices.SortFunc(lines, bytes.Compare)
				w.Buf = bytes.Join(lines, []byte("\r\n"))
			}
		}
		if ok && !bytes.Equal(got.Reply.Buf, want.Reply.Buf) && !reported[name] {
			reported[name] = true
			t.Errorf("%.300q: %.300q, and on its machine %.300q", op.Args, got.Reply.Buf, want.Reply.Buf)
		}
	})
	t.Logf("%d commands ran", len(ran))
	if len(ran) < 60 {
		t.Errorf("only %d commands ran: %v", len(ran), ran)
	}
}

// TestScratchStranger: a script that wants a key that wasn't given is left to others, as is a command about all keys.
func TestScratchStranger(t *testing.T) {
	p := NewScratchPool(Options{Databases: 1})
	for script, want := range map[string]bool{
		"return redis.call('get',KEYS[1])":            true,
		"return redis.call('get','x')":                false,
		"return redis.call('dbsize')":                 false,
		"return redis.call('exists','k')":             true,
		"return redis.call('set','k','v')":            true, // the error of a script that may only read
		"return redis.call('sort_ro','k','by','w_*')": false,
	} {
		args := [][]byte{[]byte("EVAL_RO"), []byte(script), []byte("1"), []byte("k")}
		u := &Unit{Ops: []Op{{Cmd: lookupCommand(args), Args: args}}, Reply: &resp.Writer{Proto: 2}}
		_, ok, err := p.Read(u, []HeldKey{{Key: []byte("k")}}, rules.Newest, 1, 1)
		if ok != want || err != nil {
			t.Errorf("%s: %v, %v: %q", script, ok, err, u.Reply.Buf)
		}
		if !ok && len(u.Reply.Buf) > 0 {
			t.Errorf("%s has left %q", script, u.Reply.Buf)
		}
	}
}

// BenchmarkScratch is MGET of four strings on values that came from elsewhere.
func BenchmarkScratch(b *testing.B) {
	p := NewScratchPool(Options{Databases: 16})
	m := newBench([]string{"MSET", "a", "1", "b", "some text", "c", "3", "d", "other text that is somewhat longer"}).m
	args := [][]byte{[]byte("MGET"), []byte("a"), []byte("b"), []byte("c"), []byte("d")}
	var values []HeldKey
	for _, k := range args[1:] {
		values = append(values, m.dumpKey(0, k))
	}
	u := &Unit{Ops: []Op{{Cmd: lookupCommand(args), Args: args}}, Reply: &resp.Writer{Proto: 2}}
	b.ReportAllocs()
	for b.Loop() {
		u.Reply.Buf = u.Reply.Buf[:0]
		if _, ok, err := p.Read(u, values, rules.Newest, scriptTime, 1); !ok || err != nil {
			b.Fatal(err)
		}
	}
}
