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

// Adoption turns an unmanaged Quorate server into a managed database without downtime. The
// database's members (its server processes, one per machine) join the server as new nodes, and then
// the original nodes leave, as when a database moves (control/members.go). REPLICAOF would work
// with any kind of server, but clients would have to pause during the cutover so that only one side
// takes writes. Running the existing data directory under the manager would need a restart, and
// would work only on the same machine.
//
// Only the request uses the server's password, which is not stored. It creates a user that may only
// shut down the server's processes; all other steps use the members' operator sockets. The request
// validates first, then prepares the nodes, and then stores the database. If the last step fails,
// the server keeps running as before and the request can be retried.
//
// If an original node occupies the database's port on a machine, the member there starts on another
// port. The relay (a TCP proxy) takes over the port once that node exits, and the member moves to
// it by a restart. All new replicas therefore exist before the first node leaves, so three nodes on
// the only three machines never drop to two.

// Adopt records that a new database is to replace an unmanaged server, and returns the database.
// copies enables replication; if nil, replication is enabled if the server has several nodes. try
// requests a dry run.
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
	// Do not modify the server unless the managers have a majority.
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

// highestLevel returns the highest feature level that the cluster's servers allow, or 0 if unknown.
func (q *Requests) highestLevel(ctx context.Context) int {
	s := q.state()
	d := s.Databases[state.System]
	texts, err := q.Machines.Command(ctx, s, d, d.MemberOn(q.Cluster.Load().Machine()), 0, [][]any{{"INFO", "everything"}})
	if err != nil {
		return 0
	}
	return adopt.Number(adopt.ParseInfo(texts[0])["feature_level_allowed"])
}

// planAdoption validates the adoption and adds the new database to s.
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
		w.Size *= 2 // the size of a replicated database covers two replicas
	}
	if problem := checkWanted(s, 0, &state.Wanted{}, &w); problem != nil {
		return nil, problem
	}
	var secure *state.FormerTLS
	if f.TLS.Clients || f.TLS.Links {
		secure = &state.FormerTLS{Clients: f.TLS.Clients, Links: f.TLS.Links, Own: f.Own, Authorities: f.Authorities}
	}
	action := state.NewActionID()
	now := time.Now().UTC().Truncate(time.Second)
	s.Cluster.LastDatabase++
	// The status is Changing because the server already has clients. A Pending database would be
	// abandoned if its members failed to start.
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
		if why := q.checkReachable(ctx, s, f, id); why != "" {
			return nil, adopt.Refuse("%s", why)
		}
		if taken := q.Machines.Taken(ctx, []int{id}, d.PortOf(member)); taken != "" {
			return nil, state.Invalid("port_unavailable", "%s", taken)
		}
		// A new replica needed at most 1.6 times the data size, measured with 1 GB of data.
		if free, needs := q.free(id), f.Used+f.Used*3/5; free > 0 && free < needs {
			return nil, state.Invalid("insufficient_resources", "the server holds %s of data, so a replica initially needs %s, but node %d has %s of free memory", bytesize.Text(f.Used), bytesize.Text(needs), id, bytesize.Text(free))
		}
	}
	s.Databases[d.ID] = d
	return d, nil
}

// free returns a machine's free memory in bytes, or 0 if unknown.
func (q *Requests) free(machine int) int64 {
	if r := q.Machines.Last(machine); r != nil {
		return r.Free
	}
	return 0
}
