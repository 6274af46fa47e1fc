package fsm

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/search"
	"github.com/quorate/quorate/fsm/search/pipeline"
	"github.com/quorate/quorate/fsm/search/request"
	"github.com/quorate/quorate/test/seeds"
)

// indexesFor returns an index on JSON, and one on all hash fields that the machine has had.
func indexesFor(m *Machine, fields map[string]bool) []catalog.Index {
	m.ks.DB(0).Scan(0, m.ks.Len()+1, func(e *keyspace.Entry) {
		if e.Kind() == keyspace.KindHash {
			e.Hash().Each(func(name, _ []byte) bool { fields[string(name)] = true; return true })
		}
	})
	args := []string{"SCHEMA", "unused", "TAG"}
	for i, name := range slices.Sorted(maps.Keys(fields)) {
		args = append(args, name, "AS", fmt.Sprint("f", i), "TAG")
	}
	return []catalog.Index{{ID: 1, Name: "h", Args: args}, {ID: 2, Name: "j", Args: strings.Fields("ON JSON SCHEMA $..s TAG $.b TAG")}}
}

// openIndexes returns a function that describes all indexes as they are now, and how many documents they have.
func openIndexes(t *testing.T, m *Machine) func() (string, int) {
	m.Search().Update()
	m.Search().Work(func() bool { return true })
	indexes, readers := slices.Clone(m.Search().All()), []*search.Reader{}
	for _, x := range indexes {
		readers = append(readers, m.Search().Open(x, func() error { return nil }))
	}
	return func() (text string, docs int) {
		for i, x := range indexes {
			if x.Err() != nil {
				return "", 0
			}
			args := []string{"*"}
			for _, f := range x.Schema.Fields {
				args = append(args, "RETURN", "1", f.Name)
			}
			req, err := request.Search(x.Schema, append(args, "LIMIT", "0", "1000"), request.Settings{Dialect: 3, MaxResults: 1000})
			if err == nil {
				err = readers[i].Use(func(r *search.Reader) {
					rows := r.Run(req, nil)
					text, docs = text+fmt.Sprintf("%q", rows.Append(nil)), docs+len(rows.(*pipeline.Collector).Rows())
					for _, f := range x.Schema.Fields {
						text += fmt.Sprintf("%q", r.TagValues(f))
					}
				})
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		return text, docs
	}
}

// TestIndexesFollowAllCommands runs random commands of every kind. A maintained index must equal a rebuilt
// one, and an open reader must not see an entry. Only the leader has index contents, so the trio's own
// checks show that they do not affect the replicated state.
func TestIndexesFollowAllCommands(t *testing.T) {
	seed, compared := seeds.New(t), 0
	for round := range uint64(6) {
		x, fields := newTrio(t, seed+round, nil), map[string]bool{}
		if x.options.Cluster {
			continue
		}
		x.entry(Limit("proto-max-bulk-len", 8192))
		for i := range 250 {
			if len(x.leader.Catalog().Indexes) == 0 || i%50 == 0 {
				x.entry(SetIndexes(x.leader.Catalog().Version, indexesFor(x.leader, fields)).Op())
			}
			maintained, docs := openIndexes(t, x.leader)()
			if compared += docs; i%5 == 0 {
				restored, err := Restore(bytes.NewReader(snapshot(t, x.leader)), x.options)
				if err != nil {
					t.Fatal(err)
				}
				if rebuilt, _ := openIndexes(t, restored)(); rebuilt != maintained {
					t.Fatalf("maintained: %s\nrebuilt: %s", maintained, rebuilt)
				}
			}
			read := func() (string, int) { return "", 0 }
			if i%2 == 0 {
				read = openIndexes(t, x.leader)
			}
			x.entry()
			x.leader.Search().Update()
			if later, _ := read(); later != "" && later != maintained {
				t.Fatalf("after %q, a reader sees %s\ninstead of %s", x.last, later, maintained)
			}
		}
	}
	if compared < 200 {
		t.Errorf("only %d documents were compared", compared)
	}
}
