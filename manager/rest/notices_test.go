package rest

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/manager/state"
)

// TestFits: a database doesn't get less memory than its data has, unless it may delete all keys.
func TestFits(t *testing.T) {
	const mb = 1 << 20
	was := state.Wanted{Size: 100 * mb, Eviction: "volatile-lru"}
	for _, one := range []struct {
		what    string
		was, is state.Wanted
		used    int64
		want    string
	}{
		{"there is room", was, state.Wanted{Size: 60 * mb, Eviction: "volatile-lru"}, 50 * mb, ""},
		{"there is none", was, state.Wanted{Size: 40 * mb, Eviction: "volatile-lru"}, 50 * mb, "holds 50MB of data, more than the new limit of 40MB, so"},
		{"half is for a copy", was, state.Wanted{Size: 80 * mb, Replicated: true, Eviction: "noeviction"}, 50 * mb, "40MB (half of memory_size, because it is replicated)"},
		{"a first limit", state.Wanted{Eviction: "noeviction"}, state.Wanted{Size: 40 * mb, Eviction: "noeviction"}, 50 * mb, "more than the new limit of 40MB"},
		{"a cache", was, state.Wanted{Size: 40 * mb, Eviction: "allkeys-lfu"}, 50 * mb, ""},
		{"it is full, and gets more", was, state.Wanted{Size: 110 * mb, Eviction: "noeviction"}, 120 * mb, ""},
		{"it is full, and something else changes", was, was, 120 * mb, ""},
		{"no limit any more", was, state.Wanted{}, 120 * mb, ""},
	} {
		err := fits(&one.was, &one.is, one.used)
		if (err == nil) != (one.want == "") || err != nil && !strings.Contains(err.Error(), one.want) {
			t.Errorf("%s: %v, want %q", one.what, err, one.want)
		}
	}
}

// TestNotices: an answer says what people may not expect of what they have asked for, and nothing of what was so before.
func TestNotices(t *testing.T) {
	safe := state.Wanted{Name: "a", Size: 1 << 30, Passwords: []string{"hash"}}
	free := state.Wanted{Name: "a", TLS: true}
	for _, one := range []struct {
		what    string
		was, is *state.Wanted
		used    int64
		want    []string
	}{
		{"a safe one", nil, &safe, 0, nil},
		{"a new one", nil, &free, 0, []string{"no memory limit", "anyone who can reach"}},
		{"the same one", &free, &free, 1 << 40, nil},
		{"it is opened", &safe, &free, 0, []string{"no memory limit", "anyone who can reach", "without TLS until"}},
		{"it was open", &free, &safe, 0, nil},
		{"a smaller cache", &safe, &state.Wanted{Size: 1 << 20, Closed: true}, 2 << 20, []string{"holds 2MB of data and will evict keys until it is below 1MB"}},
	} {
		got := notices(one.was, one.is, one.used)
		if len(got) != len(one.want) {
			t.Errorf("%s: %q, want %q", one.what, got, one.want)
			continue
		}
		for i := range got {
			if !strings.Contains(got[i], one.want[i]) {
				t.Errorf("%s: %q, want %q", one.what, got, one.want)
			}
		}
	}
}
