package fsm

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/slots/hashslot"
)

// eachWrite calls a function before it appends to its buffer.
type eachWrite struct {
	bytes.Buffer
	call func()
}

func (w *eachWrite) Write(b []byte) (int, error) {
	w.call()
	return w.Buffer.Write(b)
}

// TestSnapshotRetainsOnlyWhatItNeeds replaces all keys many times beside two snapshots.
func TestSnapshotRetainsOnlyWhatItNeeds(t *testing.T) {
	const keys = 2000
	m, round := New(Options{Databases: 1}), 0
	replaceAll := func() {
		round++
		for i := range keys {
			key := fmt.Append(nil, "key:", i)
			m.ks.Delete(0, hashslot.Of(key), key)
			m.ks.AddString(0, hashslot.Of(key), key, []byte(strings.Repeat(fmt.Sprintf("%4d", round), 50)))
			m.ks.Settle()
		}
	}
	write := func(s *Snapshot, during func()) []byte {
		w := &eachWrite{call: during}
		if _, err := s.Plain().WriteTo(w, alone{}); err != nil {
			t.Fatal(err)
		}
		return w.Bytes()
	}
	replaceAll()
	data, snapshots := m.ks.InSlabs(), []*Snapshot{m.BeginSnapshot(), m.BeginSnapshot(), m.BeginSnapshot()}
	want := write(snapshots[0], func() {})
	for _, s := range snapshots[1:] {
		got := write(s, func() {
			if replaceAll(); m.ks.InSlabs() > 2*data {
				t.Fatalf("%d bytes are in use for %d of data", m.ks.InSlabs(), data)
			}
		})
		if !bytes.Equal(got, want) {
			t.Fatal("the writes have changed a snapshot")
		}
	}
	if m.ks.InSlabs() != data {
		t.Errorf("after the walks, %d bytes are in use for %d of data", m.ks.InSlabs(), data)
	}
}
