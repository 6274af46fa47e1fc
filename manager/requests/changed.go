package requests

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/bytesize"
	"github.com/quorate/quorate/manager/state"
)

// wantedFields lists the settings whose old and new values appear in the event log.
var wantedFields = []struct {
	name string
	of   func(*state.Wanted) any
}{
	{"name", func(w *state.Wanted) any { return w.Name }},
	{"memory_size", func(w *state.Wanted) any {
		if w.Size == 0 {
			return "unlimited"
		}
		return bytesize.Text(w.Size)
	}},
	{"replication", func(w *state.Wanted) any { return w.Replicated }},
	{"witness", func(w *state.Wanted) any { return w.Witness }},
	{"shards_count", func(w *state.Wanted) any { return w.Shards }},
	{"shards_placement", func(w *state.Wanted) any { return map[bool]string{true: "dense", false: "sparse"}[w.Dense] }},
	{"rack_aware", func(w *state.Wanted) any { return w.Zones }},
	{"eviction_policy", func(w *state.Wanted) any { return w.Eviction }},
	{"appendfsync", func(w *state.Wanted) any { return w.Sync }},
	{"snapshot_policy", func(w *state.Wanted) any { return w.Save }},
	{"default_user", func(w *state.Wanted) any { return !w.Closed }},
	{"max_connections", func(w *state.Wanted) any { return w.Clients }},
	{"tls_mode", func(w *state.Wanted) any { return map[bool]string{true: "enabled", false: "disabled"}[w.TLS] }},
	{"roles_permissions", func(w *state.Wanted) any { return w.Grants }},
	{"db_conns_auditing", func(w *state.Wanted) any { return w.AuditLogins }},
	{"region", func(w *state.Wanted) any { return cmp.Or(w.Region.Name, "none") }},
	{"tags", func(w *state.Wanted) any { return w.Tags }},
}

// describeChanges summarizes the differences between two database configurations for the event log.
// It mentions changes of passwords and certificates without their values.
func describeChanges(was, is *state.Wanted) string {
	var all []string
	for _, f := range wantedFields {
		if before, now := fmt.Sprint(f.of(was)), fmt.Sprint(f.of(is)); before != now {
			all = append(all, fmt.Sprintf("%s %.200s, was %.200s", f.name, now, before))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(is.Directives)) {
		all = append(all, fmt.Sprintf("%s %q", name, is.Directives[name]))
	}
	switch {
	case len(is.Passwords) == 0 && len(was.Passwords) > 0:
		all = append(all, "password removed")
	case !slices.Equal(was.Passwords, is.Passwords):
		all = append(all, "passwords changed")
	}
	if !slices.Equal(was.Hashing, is.Hashing) {
		all = append(all, "hashing policy changed")
	}
	if !slices.Equal(was.Certificates, is.Certificates) {
		all = append(all, "client certificates changed")
	}
	if (was.Shown == nil) != (is.Shown == nil) || was.Shown != nil && *was.Shown != *is.Shown {
		all = append(all, "server certificate changed")
	}
	return strings.Join(all, "; ")
}
