package keyspace

import (
	"runtime"
	"strconv"
	"testing"
)

// TestJournalMemory checks that recording removals takes no more memory than they free.
func TestJournalMemory(t *testing.T) {
	const members, freedPerMember = 100_000, 48
	z := newBigZSet()
	for i := range members {
		z.set(strconv.AppendInt(nil, int64(i), 10), float64(i))
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for z.dict.beginJournal(); z.dict.Len() > 0; {
		z.remove(0)
	}
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / members; each > freedPerMember {
		t.Errorf("each removal has allocated %d bytes", each)
	}
	if z.undo(); z.dict.Len() != members || z.dict.At(members-1).score != members-1 {
		t.Errorf("%d members after the rollback", z.dict.Len())
	}
}
