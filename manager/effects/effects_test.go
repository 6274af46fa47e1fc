package effects

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/manager/state"
)

// TestOf: a change says what comes of it, and nothing of what stays.
func TestOf(t *testing.T) {
	s := state.New("id", "cluster.local", time.Unix(0, 0))
	for id := range 3 {
		s.Machines[id+1] = &state.Machine{ID: id + 1, Address: fmt.Sprint("10.0.0.", id+1), Memory: 8 << 30}
	}
	d := &state.Database{ID: 1, Wanted: state.Wanted{Name: "db-1", Size: 1 << 30, Shards: 1, Sync: "always", Eviction: "noeviction"}, Members: []*state.Member{{ID: 1, Machine: 2}}}
	s.Databases[1] = d
	for _, test := range []struct {
		edit        func(*state.Wanted)
		field, want string
	}{
		{func(*state.Wanted) {}, "", ""},
		{func(w *state.Wanted) { w.Name = "db-2" }, "name", "are not affected"},
		{func(w *state.Wanted) { w.Size = 2 << 30 }, "memory_size", "Reserves another 2GB on machine 2"},
		{func(w *state.Wanted) { w.Size = 1 << 29 }, "memory_size", "Frees 1GB on machine 2"},
		{func(w *state.Wanted) { w.Size = 0 }, "memory_size", "all the memory"},
		{func(w *state.Wanted) { w.Replicated = true }, "replication", "(1MB) to machines 1 and 3"},
		{func(w *state.Wanted) { w.Shards = 4 }, "shards_count", "several shards"},
		{func(w *state.Wanted) { w.Sync = "everysec" }, "data_persistence", "last second"},
		{func(w *state.Wanted) { w.Eviction = "allkeys-lru" }, "eviction_policy", "any key"},
		{func(w *state.Wanted) { w.TLS = true }, "tls_mode", "ca.pem"},
		{func(w *state.Wanted) { w.Passwords = []string{"a"} }, "authentication_redis_pass", "new password"},
	} {
		is := d.Wanted
		test.edit(&is)
		all := Of(s, d, &is, 1<<20, func(int) bool { return true })
		if test.field == "" && len(all) == 0 {
			continue
		}
		if len(all) != 1 || all[0].Field != test.field || !strings.Contains(all[0].Text, test.want) {
			t.Errorf("%s: %+v, want %q", test.field, all, test.want)
		}
	}
	d.Members = append(d.Members, &state.Member{ID: 2, Machine: 1}, &state.Member{ID: 3, Machine: 3})
	if all := OfNew(d); len(all) != 1 || !strings.HasPrefix(all[0].Text, "Holds up to 1GB of data on machines 1, 2 and 3. Each machine reserves 2GB") {
		t.Errorf("a new one: %+v", all)
	}
}

// TestDestructive: a change that deletes keys or locks clients out is marked, and is never
// described as unnoticed.
func TestDestructive(t *testing.T) {
	s := state.New("id", "cluster.local", time.Unix(0, 0))
	d := &state.Database{ID: 1, Wanted: state.Wanted{Name: "db-1", Size: 100 << 20, Shards: 1, Eviction: "allkeys-lru"}, Members: []*state.Member{{ID: 1, Machine: 1}}}
	for _, test := range []struct {
		edit func(*state.Wanted)
		want string // the field that is marked
	}{
		{func(w *state.Wanted) { w.Size = 80 << 20 }, ""},
		{func(w *state.Wanted) { w.Size = 5 << 20 }, "memory_size"},
		{func(w *state.Wanted) { w.Replicated = true }, "replication"},
		{func(w *state.Wanted) { w.TLS = true }, "tls_mode"},
		{func(w *state.Wanted) { w.Closed = true }, "default_user"},
	} {
		is, marked, text := d.Wanted, "", ""
		test.edit(&is)
		for _, e := range Of(s, d, &is, 70<<20, func(int) bool { return true }) {
			if text += e.Text; e.Destructive {
				marked += e.Field
			}
		}
		if marked != test.want || strings.Contains(text, "are not affected") != (marked == "") {
			t.Errorf("marked %q, want %q: %s", marked, test.want, text)
		}
	}
}
