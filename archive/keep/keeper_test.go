package keep

import "testing"

// A node that shuts down just after its archive was turned off must still complete that archive.
func TestCloseWaitsForPreviousArchive(t *testing.T) {
	dir, h := t.TempDir(), &history{}
	h.add(1, 10)
	r := &replica{history: h}
	r.term.Store(1)
	n := startNode(t, "a", "s", r)
	n.Set(&Target{Place: at(t, dir), Shown: dir})
	whole(t, n)
	h.add(1, 10)
	n.Set(nil)
	n.Close(t.Context())
	select {
	case <-n.ended[dir]:
	default:
		t.Fatal("the archive is still being written after Close")
	}
	if err := readArchive(t, dir, nil).compare(h, 1); err != nil {
		t.Fatal(err)
	}
}
