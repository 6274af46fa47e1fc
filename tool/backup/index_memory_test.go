package backup

import (
	"testing"

	"github.com/quorate/quorate/fsm/keyspace"
)

// TestDocumentSample checks that a sample is complete while it fits, and evenly spaced afterwards.
func TestDocumentSample(t *testing.T) {
	const shards, most = 100, sampleKeys / 100
	var d documentSample
	for n := 1; n <= 20*most; n++ {
		d.add(&item{size: int64(n - 1), value: keyspace.NewString([]byte("v"))}, shards)
		if kept := len(d.kept); kept > most || n <= most && kept != n || n > most && kept < most/2 {
			t.Fatalf("the sample has %d of %d documents", kept, n)
		}
	}
	for i, it := range d.kept {
		if it.size != int64(i<<d.doublings) {
			t.Fatalf("position %d has document %d", i, it.size)
		}
	}
}
