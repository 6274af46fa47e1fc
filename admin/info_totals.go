package admin

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/histogram"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/transport"
)

// infoTotals writes the counters from which monitoring computes rates. The manager polls each busy
// server every second, so this must be cheap. It reports only the local replicas, contacts no other
// node, and avoids heap statistics, which stop the world.
func infoTotals(a *Admin, s *transport.Session, f *fields) {
	infoCPU(a, s, f)
	st := s.Server().Stats()
	f.add("used_memory_rss", residentBytes())
	f.add("connected_clients", st.Connected-len(s.Server().Replication().Replicas))
	f.add("blocked_clients", st.Blocked+st.Paused)
	f.add("total_connections_received", st.TotalConnections)
	f.add("rejected_connections", st.Rejected)
	f.add("total_net_input_bytes", st.InputBytes)
	f.add("total_net_output_bytes", st.OutputBytes)
	f.add("sync_full", s.Server().Replication().Synced)
	saves := a.RDB.Figures()
	f.add("rdb_last_save_time", saves.LastSave.Unix())
	f.add("rdb_changes_since_last_save", saves.Changes)
	f.add("aof_rewrite_in_progress", map[bool]int{true: 1}[a.AOF.Figures().Rewriting])
	f.add("monitoring_clients", st.Monitors) // clients that are running `MONITOR`
	f.add("pubsub_channels", st.PubSub.Channels)
	f.add("pubsub_patterns", st.PubSub.Patterns)
	for i, t := range a.Counters.kinds() {
		// Number of client commands and their total duration in microseconds. N is `read`, `write`
		// or `other`.
		f.add("commands_"+[...]string{"read", "write", "other"}[i], fmt.Sprintf("calls=%d,usec=%d", t.Calls, t.Micros))
	}
	// Number of client commands by latency, as `BOUND=COUNT` for each bucket that is not empty. BOUND
	// is the bucket's upper bound in microseconds.
	f.add("commands_latency", a.Counters.latencyBuckets())
	groups := a.groups()
	if len(groups) == 0 {
		// On a witness: the number and total duration of the data commands that it has forwarded.
		f.add("commands_forwarded", a.Counters.shards.info(slots.FirstGroup))
	}
	for _, id := range slices.Sorted(maps.Keys(groups)) {
		g := groups[id]
		g.View(func(m *fsm.Machine) {
			all, ttl := node.DatabaseFigures{}, 0.0
			for _, d := range node.DatabasesOf(m) {
				all.Add(d)
			}
			if all.Expires > 0 {
				ttl = max(0, all.Sum/float64(all.Expires)-float64(time.Now().UnixMilli()))
			}
			_, scripts := m.Scripting.Scripts()
			// Key statistics of this node's replica of shard N, including hits, misses, expirations
			// and evictions since startup. `logged_hits` and `logged_misses` are the lookups that other
			// replicas may count too. `calls` and `usec` cover the commands for this shard that clients
			// sent to this node. The remaining values describe leases and captures, as in `INFO stats`.
			f.add("shard"+fmt.Sprint(id), fmt.Sprintf("leads=%t,keys=%d,expires=%d,avg_ttl=%.0f,used_memory=%d,scripts=%d,hits=%d,misses=%d,expired=%d,evicted=%d,logged_hits=%d,logged_misses=%d,%s,%s",
				g.Replica.Leading(), all.Keys, all.Expires, ttl, m.Used()-fsm.StartupMemory, scripts+m.Scripting.FunctionBytes(), m.Stats.Hits.Load(), m.Stats.Misses.Load(), m.Stats.Expired.Load(), m.Stats.Evicted.Load(),
				m.Stats.LoggedHits.Load(), m.Stats.LoggedMisses.Load(), a.Counters.shards.info(id), coordinationTotals(m)))
		})
	}
}

// coordinationTotals formats the lease and capture statistics of one replica.
func coordinationTotals(m *fsm.Machine) string {
	held, attached := m.Leases().Counts()
	return fmt.Sprintf("leases=%d,lease_attached_keys=%d,leases_granted=%d,leases_expired=%d,fence_rejections=%d,"+
		"captures=%d,capture_backlog_bytes=%d,capture_entries=%d,capture_resets=%d,capture_rejections=%d",
		held, attached, m.Stats.LeasesGranted.Load(), m.Stats.LeasesExpired.Load(), m.Stats.FenceRejections.Load(),
		len(m.Captures().Definitions()), largestBacklog(m), m.Stats.CaptureEntries.Load(), m.Stats.CaptureResets.Load(), m.Stats.CaptureRejections.Load())
}

// latencyBuckets formats the latency histogram of all commands.
func (c *Counters) latencyBuckets() string {
	var pairs []string
	for bucket := range c.durations {
		if n := c.durations[bucket].Load(); n > 0 {
			pairs = append(pairs, fmt.Sprintf("%d=%d", histogram.Bound(bucket), n))
		}
	}
	return strings.Join(pairs, ",")
}

// kinds returns the totals of read, write and other commands, excluding replication traffic.
func (c *Counters) kinds() (all [3]CommandFigures) {
	c.byName.Range(func(spec, v any) bool {
		kind, k := 2, v.(*counter)
		switch flags := spec.(*command.Spec).Flags; {
		case k.class == replicationTraffic:
			return true
		case flags.Has(command.Write):
			kind = 1
		case flags.Has(command.ReadOnly):
			kind = 0
		}
		all[kind].Calls += k.calls.Load()
		all[kind].Micros += k.micros.Load()
		return true
	})
	return all
}
