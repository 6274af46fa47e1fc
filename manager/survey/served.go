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

// A machine whose manager doesn't answer may be gone, or only its manager: then its databases go on. The system database has a server on each machine,
// so whoever connects to that knows it.

// connectsIn is how long a server may take to accept a connection.
const connectsIn = 500 * time.Millisecond

// serving returns which machines have servers that can be reached, of those whose managers can't.
func (o *Surveyor) serving(ctx context.Context, s *state.State, away map[int]time.Duration) map[int]bool {
	ctx, cancel := context.WithTimeout(ctx, connectsIn)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	all := map[int]bool{}
	for id := range away {
		wg.Go(func() { // ends with the connection, at the latest when ctx does
			c, err := (&net.Dialer{}).DialContext(ctx, "tcp", s.Machines[id].Host(host.SystemPort))
			if err != nil {
				return
			}
			_ = c.Close() // it was only to see whether that works
			mu.Lock()
			defer mu.Unlock()
			all[id] = true
		})
	}
	wg.Wait()
	return all
}

// Unserved returns why clients of a database aren't served as machines are away, "" if they are. It asks nobody as long as no machine is.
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
	led := map[string]bool{} // slots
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
	if all || 2*len(gone) < len(d.Members) { // who leads may be where only the manager is away
		return ""
	}
	return "the database is unavailable until it can reach " + strings.Join(gone, " and ")
}
