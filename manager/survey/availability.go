package survey

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/state"
)

// If a manager does not respond, either its machine is down or only the manager is, in which case
// its databases keep running. The system database has a server on every machine, so connecting to
// that server distinguishes the two cases.

const dialTimeout = 500 * time.Millisecond

// serving returns the machines in away whose system database server accepts a connection.
func (o *Surveyor) serving(ctx context.Context, s *state.State, away map[int]time.Duration) map[int]bool {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	all := map[int]bool{}
	for id := range away {
		wg.Go(func() { // ends with the dial, which ctx bounds
			c, err := (&net.Dialer{}).DialContext(ctx, "tcp", s.Machines[id].Host(host.SystemPort))
			if err != nil {
				return
			}
			_ = c.Close() // only a probe
			mu.Lock()
			defer mu.Unlock()
			all[id] = true
		})
	}
	wg.Wait()
	return all
}

// Unserved explains why a database is unavailable because of unreachable machines, or returns "".
// It needs no survey while all the database's machines are up.
func (o *Surveyor) Unserved(ctx context.Context, s *state.State, d *state.Database) string {
	away := false
	for _, member := range d.Members {
		away = away || !o.Machines.Up(member.Machine)
	}
	if !away {
		return ""
	}
	return o.Survey(ctx).unserved(d)
}

func (now *Survey) unserved(d *state.Database) string {
	led := map[string]bool{} // by a shard's slots: whether its primary is up
	for _, one := range now.Shards {
		if one.Database == d.ID {
			led[one.Slots] = led[one.Slots] || one.Leads && one.Up
		}
	}
	all := len(led) > 0 // a member that restarted without a majority knows no shards
	for _, is := range led {
		all = all && is
	}
	var gone []string
	for _, member := range d.Members {
		if now.Machines[member.Machine] == nil && !now.Serving[member.Machine] {
			gone = append(gone, fmt.Sprintf("node %d", member.Machine))
		}
	}
	if all || 2*len(gone) < len(d.Members) { // the primary may be up while its manager is down
		return ""
	}
	return "the database is unavailable until it can reach " + strings.Join(gone, " and ")
}
