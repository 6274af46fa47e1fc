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

// After a cluster has lost most of its machines, an operator can recover it from the survivors.
// This file makes the other machines follow that recovery.
//
// Machines that were considered lost may return, possibly a majority at once. With their old state,
// they would form a second cluster beside the recovered one. Each recovery therefore starts a new
// generation. A starting manager asks the others for a newer state before it starts its servers. A
// running manager restarts when it learns of a later generation, as after a network partition.
// Managers of different generations do not operate each other's servers.

// catchUpTimeout is how long a starting manager waits for newer states. It is enough for the
// managers that are running.
const catchUpTimeout = time.Second

// generationHeader carries the generation of a request's sender.
const generationHeader = "Quorate-Generation"

// catchUp returns the newest state that this machine can find before it starts its servers, or nil
// if the machine has been removed.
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
	return newer, m.host.Sweep(m.ctx, newer, own.Machine) // Obsolete servers may hold needed ports.
}

// freeSystem deletes a local member of the system database that a recovery has replaced, because
// the new member needs its port. Nothing else may be deleted until the new state is committed.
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

// newest returns the newest state of the other machines, or nil if none is newer than s. It returns
// errGone if this machine has been removed.
func (p *peers) newest(ctx context.Context, s *state.State, machine int) (*state.State, error) {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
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
		wg.Go(func() { // Ends with the response or with ctx.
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

// generation returns the generation to report to other machines. It is 0 while only this machine
// knows the new one.
func generation(c *cluster.Cluster) int64 {
	if c == nil || c.Stored().Recovery != nil {
		return 0
	}
	return c.Stored().Cluster.Generation
}
