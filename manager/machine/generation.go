package machine

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/manager/cluster"
	"github.com/quorate/quorate/manager/state"
)

// Machines that were thought to be gone for good may come back, also most of them at once. With the state that they know they would serve a second
// cluster beside the one that was recovered without them. So a manager that begins first asks the others whether they know a newer state, and
// starts its servers by that; and one that runs begins anew when it hears of a later generation, as after a broken network is mended. Managers of
// different generations don't operate each other's servers.

// asksFirst is how long a manager that begins waits for the others to say what has changed. Those that run have answered by then.
const asksFirst = time.Second

// generationHeader names the generation of a manager that asks.
const generationHeader = "Quorate-Generation"

// catchUp returns the newest state that this machine can find before it starts its servers, nil if it isn't in the cluster any more.
func (m *membership) catchUp(own *identity, s *state.State) (*state.State, error) {
	at := m.addresses.Locate(s)
	if err := m.host.FollowAuthority(at, own.Machine, m.peers.connect); err != nil {
		return nil, err
	}
	newer, err := m.peers.newest(m.ctx, at, own.Machine)
	switch {
	case errors.Is(err, errGone):
		m.depart()
		return nil, nil
	case err != nil:
		return nil, err
	case newer == nil || newer.Machines[own.Machine] == nil:
		return s, m.freeSystem(s, own.Machine)
	}
	m.opt.Log.Info("the cluster state changed while this machine was offline", "revision", newer.Revision, "before", s.Revision)
	if err := newer.Save(m.path("state.json")); err != nil {
		return nil, err
	}
	return newer, m.host.Sweep(m.ctx, newer, own.Machine) // what is left may have the ports of what is to start
}

// freeSystem ends a member of the system database in whose place this machine has a new one, with the same port. Before the new state is in the system
// database nothing else may go.
func (m *membership) freeSystem(s *state.State, machine int) error {
	member := s.Databases[state.System].RunsOn(machine)
	if s.Recovery == nil || member == nil {
		return nil
	}
	names, err := m.servers.Names()
	for _, name := range names {
		if strings.HasPrefix(name, "system-") && name != serverName(state.System, member) {
			err = errors.Join(err, m.servers.Delete(m.ctx, name))
		}
	}
	return err
}

// newest returns the newest state that another machine has, nil if none has a newer one than this. It returns errGone if this machine isn't in the
// cluster any more.
func (p *peers) newest(ctx context.Context, s *state.State, machine int) (*state.State, error) {
	ctx, cancel := context.WithTimeout(ctx, asksFirst)
	defer cancel()
	path := fmt.Sprintf("/state?from=%d&generation=%d&revision=%d", machine, s.Cluster.Generation, s.Revision)
	var mu sync.Mutex
	var wg sync.WaitGroup
	var best *state.State
	gone := false
	for id, at := range s.Machines {
		if id == machine {
			continue
		}
		wg.Go(func() { // ends with its answer, at the latest when ctx does
			var other *state.State
			err := p.ask(ctx, at, http.MethodGet, path, nil, &other)
			mu.Lock()
			defer mu.Unlock()
			gone = gone || errors.Is(err, errGone)
			if err == nil && other != nil && other.Cluster.ID == s.Cluster.ID && other.Format <= state.Format && (best == nil || other.After(best)) {
				best = other
			}
		})
	}
	wg.Wait()
	if gone {
		return nil, errGone
	}
	return best, nil
}

// generation returns that of this machine: while only it knows the new one others are told the earlier one, 0.
func generation(c *cluster.Cluster) int64 {
	if c == nil || c.Stored().Recovery != nil {
		return 0
	}
	return c.Stored().Cluster.Generation
}
