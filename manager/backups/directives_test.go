package backups

import (
	"testing"

	"github.com/quorate/quorate/manager/state"
)

func TestRestoreKeepsDirectives(t *testing.T) {
	for name, value := range map[string]string{"notify-keyspace-events": "AKE", "slowlog-log-slower-than": "-1"} {
		for format, want := range map[int]string{state.Format: value, state.AllDatabaseRoles - 1: ""} {
			d := restored(t, servers{knows: "[" + name + " " + value + "]"}, func(s *state.State) { s.Format = format })
			if got := d.Wanted.Directives[name]; got != want {
				t.Errorf("format %d: %s is %q, want %q", format, name, got, want)
			}
		}
	}
}
