package admin

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/panics"
	"github.com/quorate/quorate/security"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport"
)

func infoStats(a *Admin, s *transport.Session, f *fields) {
	st := s.Server().Stats()
	var hits, misses, expired, expiredFields, evicted int64
	var exceeded, current time.Duration
	a.catchUp(time.Second)
	for _, g := range a.groups() {
		total, now := g.Eviction.Exceeded()
		exceeded, current = exceeded+total, max(current, now)
		g.View(func(m *fsm.Machine) {
			hits += m.Stats.Hits.Load()
			misses += m.Stats.Misses.Load()
			expired += m.Stats.Expired.Load()
			expiredFields += m.Stats.ExpiredFields.Load()
			evicted += m.Stats.Evicted.Load()
		})
	}
	kbps := func(name string, bytes *atomic.Int64) { f.add(name, fmt.Sprintf("%.2f", float64(bytes.Load())/1024)) }
	f.add("total_connections_received", st.TotalConnections)
	f.add("total_commands_processed", st.Commands)
	f.add("instantaneous_ops_per_sec", a.rates.commands.Load())
	f.add("total_net_input_bytes", st.InputBytes)
	f.add("total_net_output_bytes", st.OutputBytes)
	f.add("total_net_repl_input_bytes", 0) // this server never follows by SYNC
	f.add("total_net_repl_output_bytes", st.ReplicaBytes)
	kbps("instantaneous_input_kbps", &a.rates.input)
	kbps("instantaneous_output_kbps", &a.rates.output)
	f.add("instantaneous_input_repl_kbps", "0.00")
	kbps("instantaneous_output_repl_kbps", &a.rates.replicas)
	f.add("rejected_connections", st.Rejected)
	f.add("sync_full", s.Server().Replication().Synced)
	f.add("sync_partial_ok", 0)
	f.add("sync_partial_err", 0)
	f.add("expired_keys", expired)
	f.add("expired_fields", expiredFields)  // hash fields that have expired
	f.add("expired_subkeys", expiredFields) // the same, under the name that Redis 7.4 uses
	f.add("expired_stale_perc", fmt.Sprintf("%.2f", a.stalePercent()))
	f.add("expired_time_cap_reached_count", 0) // expired keys are deleted by the entries of the log
	f.add("expire_cycle_cpu_milliseconds", 0)
	f.add("evicted_keys", evicted)
	f.add("evicted_clients", st.Evicted)
	f.add("total_eviction_exceeded_time", exceeded.Milliseconds())
	f.add("current_eviction_exceeded_time", current.Milliseconds())
	f.add("keyspace_hits", hits)
	f.add("keyspace_misses", misses)
	f.add("pubsub_channels", st.PubSub.Channels)
	f.add("pubsub_patterns", st.PubSub.Patterns)
	f.add("pubsubshard_channels", st.PubSub.ShardChannels)
	f.add("latest_fork_usec", 0)
	f.add("total_forks", 0)
	f.add("migrate_cached_sockets", 0) // MIGRATE closes its connections
	f.add("slave_expires_tracked_keys", 0)
	f.add("active_defrag_hits", 0)
	f.add("active_defrag_misses", 0)
	f.add("active_defrag_key_hits", 0)
	f.add("active_defrag_key_misses", 0)
	f.add("total_active_defrag_time", 0)
	f.add("current_active_defrag_time", 0)
	f.add("tracking_total_keys", st.Tracking.Keys)
	f.add("tracking_total_items", st.Tracking.Items)
	f.add("tracking_total_prefixes", st.Tracking.Prefixes)
	f.add("unexpected_error_replies", 0)
	f.add("total_error_replies", st.ErrorReplies)
	f.add("dump_payload_sanitizations", a.Counters.calls("restore", "restore-asking")) // every payload is checked in full
	f.add("total_reads_processed", st.Reads)
	f.add("total_writes_processed", st.Writes)
	f.add("io_threaded_reads_processed", 0)
	f.add("io_threaded_writes_processed", 0)
	f.add("reply_buffer_shrinks", 0)
	f.add("reply_buffer_expands", 0)
	f.add("client_query_buffer_limit_disconnections", st.OverInput)   // clients disconnected for exceeding the query buffer limit
	f.add("client_output_buffer_limit_disconnections", st.OverOutput) // clients disconnected for exceeding the output buffer limit
	f.add("quorate_panics", panics.Count())                           // panics that the process recovered from; each is a bug, and the log has its stack
	leases := a.leaseFigures()
	f.add("quorate_leases", leases.Held)                      // leases that are held, in the shards that have a replica on this node
	f.add("quorate_lease_attached_keys", leases.AttachedKeys) // keys that are attached to those leases
	f.add("quorate_leases_granted", leases.Granted)           // successful LEASE ACQUIRE commands
	f.add("quorate_leases_expired", leases.Expired)           // leases that were not renewed in time
	f.add("quorate_fence_rejections", leases.FenceRejections) // FENCE commands whose token was not valid
	captures := a.captureFigures()
	f.add("quorate_captures", captures.Defined)              // change captures that are defined
	f.add("quorate_capture_backlog_bytes", captures.Backlog) // the largest backlog of one capture in a shard that has a replica on this node
	f.add("quorate_capture_entries", captures.Entries)       // entries written to the streams of captures
	f.add("quorate_capture_resets", captures.Resets)         // resets among those entries
	f.add("quorate_capture_rejections", captures.Rejections) // writes refused because of a capture's backlog
	log := &s.Server().Users().Log
	f.add("acl_access_denied_auth", log.Refused(security.Auth))       // failed authentication attempts
	f.add("acl_access_denied_cmd", log.Refused(security.Command))     // commands denied by command permissions
	f.add("acl_access_denied_key", log.Refused(security.Key))         // commands denied by key permissions
	f.add("acl_access_denied_channel", log.Refused(security.Channel)) // commands denied by channel permissions
	f.add("acl_access_denied_db", log.Refused(security.Database))     // commands denied by database permissions
}

// catchUp waits until the node's replicas have what their leaders had, where there is a node: a Sentinel has none.
func (a *Admin) catchUp(limit time.Duration) {
	if a.Node == nil {
		return
	}
	if shards := a.Node.Forwarder.Sessions(); shards != nil && a.Node.Map().Sharded() {
		done := make(chan struct{})
		// Ends when the replicas have caught up, or can't: there is a limit for that.
		go func() { defer close(done); _ = shards.CatchUp() }() // what it couldn't reach stays as it is
		select {
		case <-done:
		case <-time.After(limit):
		}
		return
	}
	a.Node.Forwarder.CatchUp(limit)
}

// groups returns the node's replicas, none where there is no node.
func (a *Admin) groups() map[uint32]*store.Group {
	if a.Node == nil {
		return nil
	}
	return a.Node.Groups()
}

// stalePercent returns how many of the keys with an expiry have expired and are still there.
func (a *Admin) stalePercent() float64 {
	stale, all := 0, 0
	now := time.Now().UnixMilli()
	if a.Node == nil {
		return 0
	}
	for _, g := range a.Node.Router.Led() {
		g.View(func(m *fsm.Machine) {
			ks := m.Keyspace()
			stale += ks.EstimateExpired(now)
			for i := range ks.Databases() {
				all += ks.DB(i).Expires()
			}
		})
	}
	return 100 * float64(stale) / float64(max(all, 1))
}

// infoCPU leaves out the two fields of Redis's main thread, as a Redis on macOS does:
// all threads serve clients here.
func infoCPU(_ *Admin, _ *transport.Session, f *fields) {
	var self, children syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &self) // can't fail with these arguments
	_ = syscall.Getrusage(syscall.RUSAGE_CHILDREN, &children)
	f.add("used_cpu_sys", seconds(self.Stime))
	f.add("used_cpu_user", seconds(self.Utime))
	f.add("used_cpu_sys_children", seconds(children.Stime))
	f.add("used_cpu_user_children", seconds(children.Utime))
}

func seconds(t syscall.Timeval) string { return fmt.Sprintf("%d.%06d", t.Sec, t.Usec) }

func infoCommandstats(a *Admin, _ *transport.Session, f *fields) {
	for _, c := range a.Counters.Commands() {
		f.add("cmdstat_"+c.Name, fmt.Sprintf("calls=%d,usec=%d,usec_per_call=%.2f,rejected_calls=%d,failed_calls=%d",
			c.Calls, c.Micros, float64(c.Micros)/float64(max(c.Calls, 1)), c.Rejected, c.Failed))
	}
}

func infoErrorstats(_ *Admin, s *transport.Session, f *fields) {
	codes := s.Server().Stats().Errors
	for _, code := range slices.Sorted(maps.Keys(codes)) {
		f.add("errorstat_"+code, fmt.Sprintf("count=%d", codes[code]))
	}
}

// infoLatencystats shows how long the calls of each command took: the percentiles that
// latency-tracking-info-percentiles asks for, in microseconds.
func infoLatencystats(a *Admin, _ *transport.Session, f *fields) {
	if !a.Counters.tracking.Load() {
		return
	}
	var percentiles []float64
	for _, word := range a.Config.Current().LatencyPercentiles {
		p, err := strconv.ParseFloat(word, 64)
		if err != nil {
			continue // the directive accepts numbers alone
		}
		percentiles = append(percentiles, p)
	}
	for _, c := range a.Counters.latencies() {
		f.add("latency_percentiles_usec_"+c.name, c.line(percentiles))
	}
}
