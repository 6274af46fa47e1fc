package admin

import (
	"sort"
	"strconv"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/panics"
	"github.com/quorate/quorate/metrics"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport"
)

// groupFigures are a group's figures for INFO and metrics.
type groupFigures struct {
	metrics.GroupFigures
	id           uint32
	machineIndex uint64 // last entry applied to the machine
	loans, debts int    // see fsm.KeyLoans
	chain        uint64 // rolling digest at that entry
	used         int64  // bytes that the data take
}

// groupFigures returns the figures of all replicas on this node, by group.
func (a *Admin) groupFigures() []groupFigures {
	var out []groupFigures
	if c := a.Node.Control(); c != nil {
		out = append(out, replicaFigures(0, c))
	}
	if r := a.Node.PlainReplica(); r != nil && len(a.Node.Groups()) == 0 { // of a witness
		out = append(out, replicaFigures(r.ID(), r))
	}
	for id, g := range a.Node.Groups() {
		f := replicaFigures(id, g.Replica)
		f.LogBytes = float64(g.Snapshots.Persistence().LogBytes)
		g.View(func(m *fsm.Machine) {
			f.machineIndex, f.chain, f.used = m.Index(), m.Chain(), m.Used()
			f.loans = m.KeyLoans.Open()
			m.KeyLoans.Debts(func(fsm.Debt, uint64) { f.debts++ })
			for i := range m.Keyspace().Databases() {
				f.Keys += float64(m.Keyspace().DB(i).Len())
			}
		})
		out = append(out, f)
	}
	sort.Slice(out, func(i, j int) bool { return out[i].id < out[j].id })
	return out
}

func replicaFigures(id uint32, r *store.Replica) groupFigures {
	f := r.Raft()
	if r.Leading() {
		f.LastContact = time.Time{} // with the leader before it
	}
	var lag time.Duration
	for _, one := range r.FollowerLags() {
		lag = max(lag, one)
	}
	return groupFigures{id: id, machineIndex: f.AppliedIndex, GroupFigures: metrics.GroupFigures{ReplicaLag: lag,
		Group: strconv.FormatUint(uint64(id), 10), State: f.State, Term: f.Term, LastIndex: f.LastIndex,
		CommitIndex: f.CommitIndex, AppliedIndex: f.AppliedIndex, Serving: r.Serving() != 0, LastContact: f.LastContact}}
}

// GroupFigures is what /metrics shows about the groups.
func (a *Admin) GroupFigures() []metrics.GroupFigures {
	defer panics.Exit() // The Prometheus client would recover, although a lock may be held.
	var out []metrics.GroupFigures
	for _, g := range a.groupFigures() {
		out = append(out, g.GroupFigures)
	}
	return out
}

// ServerFigures is what /metrics shows about the process. srv may be nil before
// clients are served.
func (a *Admin) ServerFigures(srv *transport.Server) metrics.ServerFigures {
	defer panics.Exit() // As in GroupFigures.
	f := metrics.ServerFigures{ClusterComplete: a.Node.Placement.Redundancy().Complete, Panics: float64(panics.Count())}
	for _, g := range a.Node.Groups() {
		g.View(func(m *fsm.Machine) {
			f.Hits += float64(m.Stats.Hits.Load())
			f.Misses += float64(m.Stats.Misses.Load())
			f.Expired += float64(m.Stats.Expired.Load())
			f.EvictedKeys += float64(m.Stats.Evicted.Load())
		})
	}
	f.LargeTransfers, f.LargeTransferBytes = a.Node.Lending.LargeTransfers()
	f.Leases, f.Captures, f.Search = a.leaseFigures(), a.captureFigures(), searchFigures(a)
	if a.Node.Router.Clustered() {
		c := a.Node.Repair.Compared()
		f.Compared, f.ReplicasDiffered, f.ReplicasRenewed = float64(c.Done), float64(c.Differed), float64(c.Renewed)
	}
	if d := a.Node.Disk(); d != nil {
		f.DiskFreeBytes = float64(d.Free())
	}
	cfg, saves := a.Config.Current(), a.RDB.Figures()
	f.MaxClients, f.MaxMemory, f.UsedMemory = float64(cfg.MaxClients), float64(a.Node.Memory.MaxMemory(cfg.MaxMemory)), float64(a.UsedMemory())
	f.Loading, f.AOFWriteFailed = a.Node.Startup.Loading(), !a.AOF.Figures().WriteOK
	f.RDBLastSave, f.RDBChanges, f.RDBSaveFailed = saves.LastSave, float64(saves.Changes), saves.Failed
	f.ArchiveBehind = -1
	if a.Archive != nil {
		if now := a.Archive(); now.On || now.Err != "" {
			f.ArchiveBehind, f.ArchiveOK, f.ArchiveDamage = now.Behind, now.Err == "" && !now.Pending, float64(now.Damage)
		}
	}
	if a.TLS != nil {
		t := a.TLS()
		f.CertEnds, f.ClientCertEnds = t.ServerEnds, t.ClientEnds
	}
	if srv != nil {
		f.FailedHandshakes = float64(srv.FailedHandshakes())
		st := srv.Stats()
		f.Clients, f.TotalClients, f.RejectedClients = float64(st.Connected), float64(st.TotalConnections), float64(st.Rejected)
		f.InputBytes, f.OutputBytes = float64(st.InputBytes), float64(st.OutputBytes)
		f.BlockedClients, f.ErrorReplies = float64(st.Blocked+st.Paused), float64(st.ErrorReplies)
		f.ConnectedReplicas = float64(len(srv.Replication().Replicas))
	}
	return f
}
