package fsm

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/test/seeds"
)

// TestJoinedFileKeepsDatabases joins random local and fetched shards, some of them empty, and
// compares the database of each key with the source.
func TestJoinedFileKeepsDatabases(t *testing.T) {
	rnd := rand.New(rand.NewPCG(seeds.New(t), 0))
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for range 15 {
		var local []SnapshotPart
		var fetched []*FetchedPart
		want, got := map[string]int{}, map[string]int{}
		for shard := range uint16(1 + rnd.IntN(4)) {
			p := newPair(t, Options{Shard: true, Databases: 4})
			var owned SlotSet
			owned.Add(10*shard, 10*shard+9)
			p.apply(0, Own(&owned, 1)...)
			for i := range uint16(rnd.IntN(4)) {
				key, db := keyAt(10*shard+i, 0), rnd.IntN(4)
				want[key] = db
				p.do(db, [][]byte{[]byte("SET"), []byte(key), []byte("v")})
			}
			part := SnapshotPart{Snapshot: p.leader.BeginFile(File{}), Lock: alone{}, Group: uint32(shard) + 1, Term: 1}
			t.Cleanup(part.Release)
			if rnd.IntN(3) == 0 {
				local = append(local, part)
				continue
			}
			var file bytes.Buffer
			must(WriteFile(&file, File{}, []SnapshotPart{part}))
			remote, err := ReadPart(bytes.NewReader(file.Bytes()), int64(file.Len()))
			must(err)
			fetched = append(fetched, remote)
		}
		var joined bytes.Buffer
		must(WriteFile(&joined, File{}, local, fetched...))
		for d := rdb.NewDecoder(&joined); ; {
			rec, err := d.Next()
			if errors.Is(err, io.EOF) {
				break
			}
			if must(err); rec.Kind == rdb.KeyValue {
				got[string(rec.Key)] = rec.DB
			}
		}
		if !maps.Equal(got, want) {
			t.Fatalf("the keys are in the databases %v, want %v", got, want)
		}
	}
}
