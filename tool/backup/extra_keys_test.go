package backup

import (
	"testing"
	"time"
)

// newCountedPair returns two primaries, each of which has a replica of the other's shard. The first
// shard has 3 keys in slot 7, and the second has 4 keys in slot 9000.
func newCountedPair(t *testing.T) (a, b *fakeServer) {
	a, b = newFakeServer(t), newFakeServer(t)
	a.slots = func() string { return "*2\r\n" + a.row(0, 99) + b.row(100, 16383) }
	a.size, b.size = ":3\r\n", ":4\r\n"
	a.inSlot = func(slot string) string {
		if n, ok := map[string]string{"7": ":3\r\n", "9000": ":4\r\n"}[slot]; ok {
			return n
		}
		return ":0\r\n"
	}
	b.inSlot = a.inSlot
	return a, b
}

// checkExtra compares an empty file with a cluster from newCountedPair.
func checkExtra(t *testing.T, seed *fakeServer) {
	t.Helper()
	against := &Access{Addr: seed.addr, Timeout: time.Minute}
	v, err := Verify(t.Context(), VerifyOptions{From: writeRDB(t, 0), Against: against, DB: -1})
	if err != nil {
		t.Fatal(err)
	}
	if v.Compared.Extra != 7 {
		t.Errorf("got %d extra keys, want 7", v.Compared.Extra)
	}
}

// After a failover, a node's DBSIZE includes the shard that will return to it.
func TestExtraKeysAreCountedOnce(t *testing.T) {
	a, _ := newCountedPair(t)
	a.size = ":7\r\n"
	checkExtra(t, a)
}

// A node reports no keys in a slot that it has just lost.
func TestExtraKeysFollowPrimary(t *testing.T) {
	a, b := newCountedPair(t)
	before := a.slots
	a.slots = func() string {
		a.slots = func() string { return "*1\r\n" + a.row(0, 16383) }
		return before()
	}
	a.size, b.size = ":7\r\n", ":0\r\n"
	b.inSlot = func(string) string { return ":0\r\n" }
	checkExtra(t, a)
}

func TestExtraKeysWithOnlyDBSize(t *testing.T) {
	a, b := newCountedPair(t)
	a.inSlot = func(string) string { return "-NOPERM this user may not run that command\r\n" }
	b.inSlot = a.inSlot
	checkExtra(t, a)
}
