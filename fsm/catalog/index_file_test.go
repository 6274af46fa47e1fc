package catalog

import (
	"reflect"
	"testing"

	"github.com/quorate/quorate/fsm/rdb"
)

// TestCollectIndex spells out the encoding, because backups must stay readable.
func TestCollectIndex(t *testing.T) {
	const text = "\x07\x02\x01i\x03\x06SCHEMA\x01t\x03TAG\x01\x01a"
	field := func(text string) *rdb.Record {
		return &rdb.Record{Kind: rdb.AuxField, Name: []byte("quorate-search-index"), Text: []byte(text)}
	}
	want := []Index{{ID: 7, DB: 2, Name: "i", Args: []string{"SCHEMA", "t", "TAG"}, Aliases: []string{"a"}}}
	for _, before := range [][]Index{nil, want} {
		if got, err := CollectIndex(before, field(text)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %v and %v, want %v", got, err, want)
		}
	}
	for n := range len(text) {
		if _, err := CollectIndex(nil, field(text[:n])); err == nil {
			t.Errorf("a definition that is cut off after %d bytes was accepted", n)
		}
	}
}
