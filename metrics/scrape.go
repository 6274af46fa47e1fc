package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// scrape asks for the figures that are states rather than events.
type scrape struct {
	groups func() []GroupFigures
	server func() ServerFigures
}

func groupDesc(name, help string) *prometheus.Desc {
	return prometheus.NewDesc("quorate_group_"+name, help, []string{"group"}, nil)
}

func serverDesc(name, help string) *prometheus.Desc {
	return prometheus.NewDesc("quorate_"+name, help, nil, nil)
}

var (
	descState   = prometheus.NewDesc("quorate_group_state", "1 for the replica's current Raft state, and 0 for the other states.", []string{"group", "state"}, nil)
	descServing = groupDesc("serving", "1 if this node is the shard's primary and is serving commands.")
	descTerm    = groupDesc("term", "Current Raft term.")
	descLast    = groupDesc("last_index", "Index of the last entry in the Raft log.")
	descCommit  = groupDesc("commit_index", "Index of the last committed Raft log entry.")
	descApplied = groupDesc("applied_index", "Index of the last Raft log entry applied to the state machine.")
	descLog     = groupDesc("log_bytes", "Size of the Raft log entries written since the last snapshot, in bytes.")
	descKeys    = groupDesc("keys", "Number of keys in this node's replica of the shard.")
	descContact = groupDesc("last_contact_seconds", "Time since this replica last heard from the shard's primary.")
	descLag     = prometheus.NewDesc("quorate_group_replica_lag_seconds",
		"At the shard's primary, how long its slowest replica takes to store a write.", []string{"group"}, nil)

	descClients  = serverDesc("clients", "Connected clients.")
	descTotal    = serverDesc("clients_total", "Client connections since the server started.")
	descRejected = serverDesc("clients_rejected_total", "Connections rejected because of the maxclients limit.")
	descInput    = serverDesc("input_bytes_total", "Bytes read from clients.")
	descOutput   = serverDesc("output_bytes_total", "Bytes written to clients.")
	descHits     = serverDesc("keyspace_hits_total", "Key lookups that found the key.")
	descMisses   = serverDesc("keyspace_misses_total", "Key lookups that did not find the key.")
	descExpired  = serverDesc("expired_keys_total", "Keys deleted because they expired.")
	descFree     = serverDesc("disk_free_bytes", "Free space on the file system of the data directory, in bytes.")

	descBlocked       = serverDesc("blocked_clients", "Clients blocked by a blocking command or by CLIENT PAUSE.")
	descMaxClients    = serverDesc("maxclients", "Maximum number of connected clients (maxclients).")
	descReplicas      = serverDesc("connected_replicas", "Servers that replicate from this node with SYNC or PSYNC.")
	descUsed          = serverDesc("used_memory_bytes", "Memory used by the data of all replicas on this node, in bytes (used_memory in INFO).")
	descMaxMemory     = serverDesc("maxmemory_bytes", "Memory limit for data, in bytes (maxmemory). 0 means no limit.")
	descTransfers     = serverDesc("large_transfers_total", "Values above 64 KiB that were copied between shards for this node's clients. SLOWLOG names their keys, and a hash tag that avoids it.")
	descTransferBytes = serverDesc("large_transfer_bytes_total", "Encoded size of the values that large_transfers_total counts.")
	descLeases        = serverDesc("leases", "Leases that are held, in the shards that have a replica on this node.")
	descAttached      = serverDesc("lease_attached_keys", "Keys that are attached to leases.")
	descLeasesGranted = serverDesc("leases_granted_total", "Successful LEASE ACQUIRE commands.")
	descLeasesExpired = serverDesc("leases_expired_total", "Leases that were not renewed in time.")
	descFenced        = serverDesc("fence_rejections_total", "FENCE commands whose token was not valid.")
	descCaptures      = serverDesc("captures", "Change captures that are defined.")
	descBacklog       = serverDesc("capture_backlog_bytes", "Largest backlog of one capture in a shard on this node. Writes are refused above 16 MB.")
	descCaptured      = serverDesc("capture_entries_total", "Entries written to the streams of captures.")
	descResets        = serverDesc("capture_resets_total", "Resets written to the streams of captures.")
	descBacklogged    = serverDesc("capture_rejections_total", "Writes refused because of a capture's backlog.")
	descEvicted       = serverDesc("evicted_keys_total", "Keys evicted because of the maxmemory limit.")
	descErrors        = serverDesc("error_replies_total", "Error replies sent to clients.")
	descLoading       = serverDesc("loading", "1 while the node is loading its data.")
	descSaved         = serverDesc("rdb_last_save_timestamp_seconds", "Unix time of the last RDB save, or of the server's start if there has been none.")
	descChanges       = serverDesc("rdb_changes_since_last_save", "Changes since the last RDB save.")
	descSaveFailed    = serverDesc("rdb_last_bgsave_failed", "1 if the last RDB save failed.")
	descAOFFailed     = serverDesc("aof_last_write_failed", "1 if the last write to the append-only files failed.")
	descCertEnds      = prometheus.NewDesc("quorate_tls_certificate_end_timestamp_seconds", "Unix time at which a certificate that this server presents, or that of its CA, expires.", []string{"directive"}, nil)
	descCompared      = serverDesc("replicas_compared_total", "Replica comparisons that this node has run as a shard's primary.")
	descPanics        = prometheus.NewDesc("quorate_panics_total", "Panics that the process recovered from. Each is a bug; the log has its stack.", nil, nil)
	descDiffered      = serverDesc("replicas_differed_total", "Replica comparisons that found a replica whose data differed from the others.")
	descRenewed       = serverDesc("replicas_renewed_total", "Replicas on this node that had incorrect data and were rebuilt from other nodes.")
	descHandshakes    = serverDesc("tls_failed_handshakes_total", "Client connections that failed the TLS handshake.")
	descArchive       = serverDesc("archive_behind_seconds", "Age of the oldest unarchived write in the shards whose primary is this node. Absent without a log archive.")
	descArchiveOK     = serverDesc("archive_ok", "1 if all shards are archived and verified as restorable. Absent without a log archive.")
	descArchiveDamage = serverDesc("archive_damage_found", "Number of times that this node has found missing or damaged log archive files. Absent without a log archive.")
	descComplete      = serverDesc("cluster_complete", "1 if every shard has all its voters and they are up to date. 0 if not, or if this node cannot tell.")
)

// Describe implements prometheus.Collector: the set depends on the groups, so
// the collector is an unchecked one and describes nothing.
func (s *scrape) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (s *scrape) Collect(out chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	counter := func(d *prometheus.Desc, v float64) {
		out <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, v)
	}
	for _, g := range s.groups() {
		for _, state := range []string{"Leader", "Follower", "Candidate", "Recovering"} {
			gauge(descState, truth(g.State == state), g.Group, state)
		}
		gauge(descServing, truth(g.Serving), g.Group)
		gauge(descTerm, float64(g.Term), g.Group)
		gauge(descLast, float64(g.LastIndex), g.Group)
		gauge(descCommit, float64(g.CommitIndex), g.Group)
		gauge(descApplied, float64(g.AppliedIndex), g.Group)
		gauge(descLog, g.LogBytes, g.Group)
		gauge(descKeys, g.Keys, g.Group)
		if g.Serving {
			gauge(descLag, g.ReplicaLag.Seconds(), g.Group)
		}
		if !g.LastContact.IsZero() {
			gauge(descContact, time.Since(g.LastContact).Seconds(), g.Group)
		}
	}
	f := s.server()
	gauge(descClients, f.Clients)
	counter(descTotal, f.TotalClients)
	counter(descRejected, f.RejectedClients)
	counter(descInput, f.InputBytes)
	counter(descOutput, f.OutputBytes)
	counter(descHits, f.Hits)
	counter(descMisses, f.Misses)
	counter(descExpired, f.Expired)
	gauge(descFree, f.DiskFreeBytes)
	gauge(descBlocked, f.BlockedClients)
	gauge(descMaxClients, f.MaxClients)
	gauge(descReplicas, f.ConnectedReplicas)
	gauge(descUsed, f.UsedMemory)
	gauge(descMaxMemory, f.MaxMemory)
	counter(descEvicted, f.EvictedKeys)
	gauge(descLeases, float64(f.Leases.Held))
	gauge(descAttached, float64(f.Leases.AttachedKeys))
	counter(descLeasesGranted, float64(f.Leases.Granted))
	counter(descLeasesExpired, float64(f.Leases.Expired))
	counter(descTransfers, float64(f.LargeTransfers))
	counter(descTransferBytes, float64(f.LargeTransferBytes))
	counter(descFenced, float64(f.Leases.FenceRejections))
	gauge(descCaptures, float64(f.Captures.Defined))
	gauge(descBacklog, float64(f.Captures.Backlog))
	counter(descCaptured, float64(f.Captures.Entries))
	counter(descResets, float64(f.Captures.Resets))
	counter(descBacklogged, float64(f.Captures.Rejections))
	f.Search.collect(out)
	counter(descErrors, f.ErrorReplies)
	gauge(descLoading, truth(f.Loading))
	gauge(descSaved, float64(f.RDBLastSave.Unix()))
	gauge(descChanges, f.RDBChanges)
	gauge(descSaveFailed, truth(f.RDBSaveFailed))
	gauge(descAOFFailed, truth(f.AOFWriteFailed))
	gauge(descComplete, truth(f.ClusterComplete))
	counter(descCompared, f.Compared)
	counter(descPanics, f.Panics)
	counter(descDiffered, f.ReplicasDiffered)
	counter(descRenewed, f.ReplicasRenewed)
	if f.ArchiveBehind >= 0 {
		gauge(descArchive, f.ArchiveBehind.Seconds())
		gauge(descArchiveOK, truth(f.ArchiveOK))
		gauge(descArchiveDamage, f.ArchiveDamage)
	}
	if !f.CertEnds.IsZero() {
		gauge(descCertEnds, float64(f.CertEnds.Unix()), "tls-cert-file")
		counter(descHandshakes, f.FailedHandshakes)
	}
	if !f.ClientCertEnds.IsZero() {
		gauge(descCertEnds, float64(f.ClientCertEnds.Unix()), "tls-client-cert-file")
	}
}

func truth(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
