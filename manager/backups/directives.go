package backups

import (
	"context"
	"maps"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/state"
)

// directives returns the settings that only a database's servers store, with any pending changes.
// If no server responds, it omits the former, because a lost database must remain restorable.
func (a *handlers) directives(ctx context.Context, d *state.Database) map[string]string {
	s, all := a.State(), map[string]string{}
	if s.Format < state.AllDatabaseRoles { // some managers cannot apply directives
		return nil
	}
	for _, at := range a.Reachable(d) {
		if !at.Joined {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		replies, err := a.Command(ctx, s, d, at, []any{"CONFIG", "GET", "notify-keyspace-events"}, []any{"CONFIG", "GET", "slowlog-log-slower-than"})
		cancel()
		if err != nil {
			continue
		}
		for _, reply := range replies { // formatted as "[name value]"
			if name, value, ok := strings.Cut(strings.Trim(reply, "[]"), " "); ok {
				all[name] = value
			}
		}
		break
	}
	maps.Copy(all, d.Wanted.Directives)
	return all
}
