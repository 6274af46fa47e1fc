package backup

import (
	"testing"
	"time"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
)

// TestExpiredFields: hash fields that have expired are no difference, and all others are compared.
func TestExpiredFields(t *testing.T) {
	past, future := time.Now().Add(-time.Hour).UnixMilli(), time.Now().Add(time.Hour).UnixMilli()
	type fields map[string]int64 // with their expiry
	limits := keyspace.DefaultLimits()
	hash := func(all fields) keyspace.Value {
		h := keyspace.NewHashTable(0)
		for field, at := range all {
			h.SetExpiring([]byte(field), []byte("v"), at, &limits)
		}
		return keyspace.NewHashValue(h)
	}
	check := func(backup, server fields, want bool) {
		t.Helper()
		answers := []answer{{}, {reply: reply{Int: -2}}}
		if server != nil {
			v := hash(server)
			answers[0].Text, answers[1].Int = rdb.AppendDump(nil, &v), -1
		}
		it := &item{key: []byte("h"), value: hash(backup)}
		var c comparing
		_, err := c.take(t.Context(), nil, it, answers)
		if err != nil || c.found.Same() != want {
			t.Errorf("%v and %v: %+v, %v", backup, server, c.found, err)
		}
		if same, err := it.equals(answers); err != nil || same != want {
			t.Errorf("%v and %v in a retry: %v, %v", backup, server, same, err)
		}
	}
	check(fields{"a": past, "b": 0}, fields{"b": 0}, true)
	check(fields{"a": past, "b": future}, fields{"a": past, "b": future}, true)
	check(fields{"a": past, "b": past}, nil, true)
	check(fields{"a": past, "b": 0}, nil, false)
	check(fields{"a": past, "b": future}, nil, false)
	check(fields{"a": future, "b": 0}, fields{"b": 0}, false)
	check(fields{"a": past, "b": 0}, fields{"a": 0, "b": 0}, false)
	check(fields{"a": future}, fields{"a": future + 1}, false)
}
