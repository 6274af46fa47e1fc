package backup

import (
	"testing"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/fsm/timeseries"
)

// Redis compresses module values in its files, but a payload has their full size.
func TestCompressedObjectIsLarge(t *testing.T) {
	s := timeseries.New(timeseries.Config{Uncompressed: true})
	for time := range int64(10_000) {
		s.Put(timeseries.Sample{Time: time})
	}
	r := restoring{server: abilities{quorate: true}, o: RestoreOptions{LargeFrom: 50_000}}
	if it := r.itemFor(&rdb.Record{Value: keyspace.NewObjectValue(s)}, 0, 100); !it.large {
		t.Errorf("a payload of %d bytes is sent in one piece", len(r.server.payload(it)))
	}
}
