package keyspace

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

// TestPackedList grows and shrinks a list across the size at which it is packed, with rollbacks, beside
// one that is in no keyspace.
func TestPackedList(t *testing.T) {
	ks, key, model, r := New(1, DefaultLimits()), []byte("k"), new(List), rand.New(rand.NewPCG(1, 2))
	model.PushLeft(key, &ks.Limits)
	e := ks.Add(0, 0, key, NewListValue(model.Clone()))
	ks.Settle()
	for step := range 3000 {
		var saved Savepoint
		mayPack, tight := e.isPackedList(), step%4 > 0
		ks.SetTight(tight)
		saved.Save(ks, 0, 0, key)
		ks.Modify(0, 0, e)
		before, element := model.Clone(), bytes.Repeat([]byte{byte(step)}, r.IntN(90))
		for _, l := range []*List{e.List(), model} {
			if step%100 < 45 || l.Len() == 1 {
				l.PushRight(element, &ks.Limits)
			} else {
				l.PopLeft(nil)
			}
		}
		if ks.Settle(); r.IntN(5) == 0 {
			saved.Undo(ks)
			ks.Settle()
			model, mayPack = before, true
		}
		mayPack = mayPack || !tight && model.bytes <= packedListBytes/2
		got, _ := e.List().Node(0)
		if want, _ := model.Node(0); !bytes.Equal(got, want) || e.List().Len() != model.Len() || e.Value.MemUsage() != model.MemUsage() {
			t.Fatalf("step %d: %q, want %q", step, got, want)
		}
		if e.isPackedList() != (mayPack && model.bytes <= packedListBytes) || ks.InSlabs() > 2*packedListBytes {
			t.Fatalf("step %d: %d bytes in slabs for a list of %d", step, ks.InSlabs(), model.bytes)
		}
	}
}
