package keyspace

import (
	"bytes"
	"testing"
)

func TestPatchesAreBoundedByTheirString(t *testing.T) {
	ks, key, original := New(1, DefaultLimits()), []byte("k"), make([]byte, 100_000)
	ks.Set(0, 0, key, NewString(original), false)
	ks.Settle()
	var p Savepoint
	for i := range 100 {
		p.SaveRange(ks, 0, 0, key, i, 10_000)
		e := ks.DB(0).Find(0, key)
		ks.Modify(0, 0, e)
		e.SetRange(i, bytes.Repeat([]byte{byte(i + 1)}, 10_000))
		ks.Settle()
	}
	if len(p.patches) > 10 {
		t.Errorf("the savepoint has %d patches", len(p.patches))
	}
	if p.Undo(ks); !bytes.Equal(ks.DB(0).Find(0, key).Str(nil), original) {
		t.Error("the string was not restored")
	}
}
