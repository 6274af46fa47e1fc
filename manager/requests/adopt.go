package requests

import (
	"context"
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/bytesize"
	"github.com/quorate/quorate/manager/adopt"
	"github.com/quorate/quorate/manager/control"
	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/place"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// A server that somebody has made by hand becomes a database without an end of its service: the members join its nodes as new ones, then its
// own nodes leave, as those of a database do that moves (control/members.go). Two other ways were turned down. REPLICAOF has new members follow a
// server of any kind, but then its clients have to wait while it is left, as nobody may write to both. And to run its data directory under the
// manager needs a restart, and works only on its own machine.
//
// Only the request needs the server's password, and it is stored nowhere: with it the server gets a user that may end its processes and nothing
// else, and what follows the members can do by their own sockets. The request first finds out all that could be in the way, then prepares the nodes,
// then stores the database. If the last step fails the server goes on as it was, and the same request can be repeated.
//
// Where an old node has a machine's port, the member there begins at another one. Then the relay takes the port as soon as that node has ended,
// and the member follows by a restart. So all copies are there before the first node leaves: three nodes on the only three machines never
// become two.

// Adopt stores that a database is to take the place of a server, and returns it. copies nil: if the server has several nodes.
func (q *Requests) Adopt(ctx context.Context, who, name string, from adopt.Source, copies *bool, try bool) (*state.Database, error) {
	at, problem := q.locate(ctx, q.state(), from.Address)
	if problem != nil {
		return nil, problem
	}
	from.Address = at
	f, err := adopt.Examine(ctx, from)
	if err != nil {
		return nil, err
	}
	if highest := q.highestLevel(ctx); highest > 0 && adopt.Number(f.Info["feature_level"]) > highest {
		return nil, adopt.Refuse("%s runs a newer release than the managers: install that release on all machines and restart the managers", f.Address)
	}
	var made *state.Database
	plan := func(s *state.State) ([]system.Event, error) {
		made, err = q.planAdoption(ctx, s, name, f, copies)
		if err != nil {
			return nil, err
		}
		return []system.Event{{Type: events.AdoptionStarted, Database: made.ID, Text: fmt.Sprintf("%s, from %s", name, f.Address)}}, nil
	}
	// Without a majority of the managers the server is to stay as it is.
	if err := q.Cluster.Load().Refresh(ctx); err != nil {
		return nil, &state.Problem{Code: "no_quorum", Text: fmt.Sprintf("cannot apply changes at the moment: %v", err), Busy: true}
	}
	if _, err := plan(q.Cluster.Load().Stored().Clone()); err != nil || try {
		return made, err
	}
	if err := f.Prepare(ctx); err != nil {
		return nil, err
	}
	s, err := q.Cluster.Load().Change(ctx, who, plan)
	if err != nil {
		return nil, err
	}
	return s.Databases[made.ID], nil
}

// highestLevel returns the highest feature level that the cluster's servers take, 0 if that isn't known.
func (q *Requests) highestLevel(ctx context.Context) int {
	s := q.state()
	d := s.Databases[state.System]
	texts, err := q.Machines.Command(ctx, s, d, d.MemberOn(q.Cluster.Load().Machine()), 0, [][]any{{"INFO", "everything"}})
	if err != nil {
		return 0
	}
	return adopt.Number(adopt.ParseInfo(texts[0])["feature_level_allowed"])
}

// planAdoption adds the database to a state, or returns what is in the way.
func (q *Requests) planAdoption(ctx context.Context, s *state.State, name string, f *adopt.Server, copies *bool) (*state.Database, error) {
	if s.Ports()[f.Port] {
		return nil, adopt.Refuse("port %d, which the server's clients will keep using, or its replication port is in use by another database or a manager. Move the server to another port first, or delete that database", f.Port)
	}
	w := state.Wanted{Name: name, Port: f.Port, Adopted: true, Cluster: f.Cluster, Replicated: len(f.Nodes) > 1, Shards: f.Shards, Eviction: f.Config["maxmemory-policy"], Sync: f.Config["appendfsync"],
		Passwords: f.Passwords, Closed: f.Closed, Clients: adopt.Number(f.Config["maxclients"]), Size: int64(adopt.Number(f.Config["maxmemory"]))}
	if copies != nil {
		w.Replicated = *copies
	}
	if err := f.Want(&w); err != nil {
		return nil, err
	}
	if w.Replicated {
		w.Size *= 2 // which counts a second copy
	}
	if problem := checkWanted(s, 0, &w); problem != nil {
		return nil, problem
	}
	var secure *state.FormerTLS
	if f.TLS.Clients || f.TLS.Links {
		secure = &state.FormerTLS{Clients: f.TLS.Clients, Links: f.TLS.Links, Own: f.Own, Authorities: f.Authorities}
	}
	action := state.NewActionID()
	now := time.Now().UTC().Truncate(time.Second)
	s.Cluster.LastDatabase++
	// Its clients are served, so it isn't one that is being created: such a one is given up if its members don't begin.
	d := &state.Database{ID: s.Cluster.LastDatabase, Created: now, Changed: now, Status: state.Changing, Action: action, Release: control.Release(s, q.Machines), Wanted: w,
		Secret: f.Secret, Adoption: &state.Adoption{Nodes: f.Nodes, Key: f.Key, TLS: secure}}
	machines, problem := place.Members(s, d, q.Machines.Up)
	if problem != nil {
		return nil, problem
	}
	if w.Shards > 1 && len(machines) < place.Copies {
		return nil, state.Invalid("invalid_sharding", "the server has %d shards, which requires three machines: enable replication, or merge the shards with \"quorate cluster shards 1\"", w.Shards)
	}
	for _, id := range machines {
		member := s.AddMember(d, id)
		if why := q.unreached(ctx, s, f, id); why != "" {
			return nil, adopt.Refuse("%s", why)
		}
		for _, port := range []int{d.PortOf(member), d.PortOf(member) + state.LinkPorts} {
			if taken := q.Machines.Taken(ctx, []int{id}, port); taken != "" {
				return nil, state.Invalid("port_unavailable", "%s", taken)
			}
		}
		if free, needs := q.free(id), f.Used+f.Used*3/5; free > 0 && free < needs { // what a gigabyte took, at the most
			return nil, state.Invalid("insufficient_resources", "the server holds %s of data, so a replica initially needs %s, but node %d has %s of free memory", bytesize.Text(f.Used), bytesize.Text(needs), id, bytesize.Text(free))
		}
	}
	s.Databases[d.ID] = d
	return d, nil
}

// free returns how much memory of a machine nobody uses, 0 if that isn't known.
func (q *Requests) free(machine int) int64 {
	if r := q.Machines.Last(machine); r != nil {
		return r.Free
	}
	return 0
}
