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
	descState   = prometheus.NewDesc("quorate_group_state", "1 for the state that the replica is in.", []string{"group", "state"}, nil)
	descServing = groupDesc("serving", "1 if this node leads the group and serves it.")
	descTerm    = groupDesc("term", "Raft term.")
	descLast    = groupDesc("last_index", "Last index of the Raft log.")
	descCommit  = groupDesc("commit_index", "Committed index of the Raft log.")
	descApplied = groupDesc("applied_index", "Last index applied to the state.")
	descLog     = groupDesc("log_bytes", "Size of the entries since the last snapshot.")
	descKeys    = groupDesc("keys", "Keys of the group.")
	descContact = groupDesc("last_contact_seconds", "Time since a follower has heard of its leader.")

	descClients  = serverDesc("clients", "Connected clients.")
	descTotal    = serverDesc("clients_total", "Clients that have connected.")
	descRejected = serverDesc("clients_rejected_total", "Clients refused because of maxclients.")
	descInput    = serverDesc("input_bytes_total", "Bytes read from clients.")
	descOutput   = serverDesc("output_bytes_total", "Bytes written to clients.")
	descHits     = serverDesc("keyspace_hits_total", "Lookups of keys that were there.")
	descMisses   = serverDesc("keyspace_misses_total", "Lookups of keys that were not there.")
	descExpired  = serverDesc("expired_keys_total", "Keys deleted because their time had come.")
	descFree     = serverDesc("disk_free_bytes", "Free space under the data directory.")

	descBlocked       = serverDesc("blocked_clients", "Clients that wait in a blocking command or because of CLIENT PAUSE.")
	descMaxClients    = serverDesc("maxclients", "Clients that may be connected.")
	descReplicas      = serverDesc("connected_replicas", "Servers that follow this one by SYNC.")
	descUsed          = serverDesc("used_memory_bytes", "Memory that the data of the groups take that this node leads.")
	descMaxMemory     = serverDesc("maxmemory_bytes", "Memory that data may take; 0: no limit.")
	descEvicted       = serverDesc("evicted_keys_total", "Keys deleted because of maxmemory.")
	descErrors        = serverDesc("error_replies_total", "Error replies to clients.")
	descLoading       = serverDesc("loading", "1 while data is loaded.")
	descSaved         = serverDesc("rdb_last_save_timestamp_seconds", "When the RDB file was last written, or the start of the server.")
	descChanges       = serverDesc("rdb_changes_since_last_save", "Changes since the RDB file was last written.")
	descSaveFailed    = serverDesc("rdb_last_bgsave_failed", "1 if the last RDB file could not be written.")
	descAOFFailed     = serverDesc("aof_last_write_failed", "1 if the last write of the append-only files failed.")
	descCertEnds      = prometheus.NewDesc("quorate_tls_certificate_end_timestamp_seconds", "When a certificate that this server shows, or its CA's, is valid no longer.", []string{"directive"}, nil)
	descCompared      = serverDesc("replicas_compared_total", "Comparisons of the replicas of a group that this node has led.")
	descPanics        = prometheus.NewDesc("quorate_panics_total", "Panics that the process recovered from. Each is a bug; the log has its stack.", nil, nil)
	descDiffered      = serverDesc("replicas_differed_total", "Comparisons in which a replica held something else than others.")
	descRenewed       = serverDesc("replicas_renewed_total", "Replicas of this node that were wrong and got their data from the others.")
	descHandshakes    = serverDesc("tls_failed_handshakes_total", "Clients that did not get through the handshake of TLS.")
	descArchive       = serverDesc("archive_behind_seconds", "For how long writes to groups that this node leads wait to be in the archive. Only where there is one.")
	descArchiveOK     = serverDesc("archive_ok", "1 if all shards are archived and were checked to be restorable. Only where there is a log archive.")
	descArchiveDamage = serverDesc("archive_damage_found", "How often this node has found files of the log archive missing or damaged. Only where there is one.")
	descComplete      = serverDesc("cluster_complete", "1 if all groups have all their voters, up to date; 0 if not, or not known to this node.")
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
