package exporter

import (
	"cmp"
	"strconv"
	"strings"
)

// This file lists the names and help texts of the Prometheus metrics. Except for those that begin
// with "quorate_", the names follow Redis Enterprise, so that existing dashboards work. There, a
// "bdb" is a database and a "node" is a machine.

// bdbGauges are the database metrics that are exported only with their current value.
var bdbGauges = []string{"conns", "monitor_sessions_count", "used_memory", "mem_size_lua", "mem_frag_ratio", "mem_not_counted_for_evict", "no_of_keys", "no_of_expires", "instantaneous_ops_per_sec"}

// bdbRates are the database metrics that also have a _max variant.
var bdbRates = []string{"total_req", "read_req", "write_req", "other_req", "total_res", "read_res", "write_res", "other_res", "total_connections_received", "ingress_bytes", "egress_bytes",
	"read_hits", "read_misses", "write_hits", "write_misses", "evicted_objects", "expired_objects", "pubsub_channels", "pubsub_patterns", "shard_cpu_user", "shard_cpu_system",
	"main_thread_cpu_user", "main_thread_cpu_system", "fork_cpu_user", "fork_cpu_system"}

// latencies are exported only while there is traffic. They are in seconds, whereas the REST API
// uses microseconds.
var latencies = []string{"avg_latency", "avg_read_latency", "avg_write_latency", "avg_other_latency"}

// listenerRates measure a database's client traffic on one machine.
var listenerRates = []string{"total_req", "read_req", "write_req", "other_req", "total_res", "read_res", "write_res", "other_res", "total_connections_received", "max_connections_exceeded", "ingress_bytes", "egress_bytes"}

// nodeRates are the machine metrics that also have _max, _min and _median variants, which are
// computed from one-second samples.
var nodeRates = []string{"cpu_user", "cpu_system", "cpu_idle", "cpu_iowait", "cpu_irqs", "cpu_nice", "cpu_steal", "ingress_bytes", "egress_bytes"}

// nodeGauges are the machine metrics that are exported only with their current value.
var nodeGauges = []string{"free_memory", "available_memory", "available_memory_no_overbooking", "provisional_memory", "provisional_memory_no_overbooking",
	"persistent_storage_free", "persistent_storage_avail", "ephemeral_storage_free", "ephemeral_storage_avail", "conns", "total_req", "cur_aof_rewrites"}

// shardInfo lists the INFO fields that are exported as shard metrics under the same names.
var shardInfo = strings.Fields(`acl_access_denied_auth acl_access_denied_channel acl_access_denied_cmd acl_access_denied_key active_defrag_running allocator_active allocator_allocated
	allocator_resident aof_current_size aof_delayed_fsync aof_last_cow_size aof_rewrite_in_progress aof_rewrites aof_rewrites_consecutive_failures blocked_clients connected_clients
	connected_slaves current_eviction_exceeded_time dump_payload_sanitizations evicted_clients evicted_keys expire_cycle_cpu_milliseconds expired_keys instantaneous_input_kbps
	instantaneous_ops_per_sec instantaneous_output_kbps lazyfreed_objects master_repl_offset maxclients maxmemory mem_aof_buffer mem_clients_normal mem_clients_slaves mem_fragmentation_ratio
	mem_not_counted_for_evict mem_replication_backlog pubsub_channels pubsub_patterns pubsubshard_channels rdb_bgsave_in_progress rdb_changes_since_last_save rdb_last_cow_size
	rdb_last_save_time rdb_saves rejected_connections sync_full sync_partial_err sync_partial_ok total_blocking_keys total_blocking_keys_on_nokey total_commands_processed
	total_connections_received total_error_replies total_eviction_exceeded_time total_forks total_net_input_bytes total_net_output_bytes total_net_repl_input_bytes
	total_net_repl_output_bytes tracking_clients tracking_total_keys tracking_total_prefixes uptime_in_seconds used_memory used_memory_dataset used_memory_functions used_memory_lua
	used_memory_overhead used_memory_peak used_memory_rss used_memory_scripts used_memory_scripts_eval used_memory_startup used_memory_vm_eval used_memory_vm_functions used_memory_vm_total`)

// renamed maps INFO fields to metric names where the two differ.
var renamed = map[string]string{"keyspace_hits": "keyspace_read_hits", "keyspace_misses": "keyspace_read_misses"}

// helpTexts describes the metrics whose names are not self-explanatory.
var helpTexts = map[string]string{
	"bdb_up":                     "1 if the database is available to clients.",
	"bdb_status":                 "Always 1. The status label holds the database's status.",
	"bdb_memory_limit":           "Memory limit of the database, in bytes. A replicated database's data counts twice. 0 means no limit.",
	"bdb_used_memory":            "Memory used by the database's data, in bytes. As for the limit, a replicated database's data counts twice.",
	"node_up":                    "Always 1. An unreachable machine has no series, and its quorate_machine_up is 0.",
	"quorate_machine_up":         "1 if the machine is reachable.",
	"quorate_backup_age_seconds": "Age of the database's last successful backup or, if there is none, time since backups were enabled.",
	"quorate_backup_failures":    "Backup attempts that have failed since the last successful one.",

	"quorate_restore_test_last_success_timestamp_seconds": "Unix time of the last successful restore test. Absent until one has succeeded.",
	"quorate_restore_test_files_only":                     "1 if the last successful restore test checked only the files, without restoring them.",
	"quorate_restore_test_failures":                       "Restore tests that have failed since the last successful one.",

	"quorate_region_reached":          "1 if this region can reach the region named in the label.",
	"quorate_region_late_seconds":     "Replication lag of the region. It has all writes that were acknowledged at least this long ago.",
	"quorate_region_lacking_writes":   "Writes that have not been replicated to the region yet.",
	"quorate_region_only_here_writes": "Writes that only this region has, and that would be lost if it failed permanently.",
	"redis_up":                        "1 if the replica is reachable.",
	"node_cert_expiration_seconds":    "Seconds until the machine's certificate expires.",
	"redis_db0_keys":                  "Number of keys in the shard, across all numbered databases.",
	"cluster_shards_limit":            "Always 2147483647, because the number of shards is not limited by a license.",
}

// help returns a metric's HELP text.
func help(name string) string {
	if text := cmp.Or(helpTexts[name], coordinationMetrics[name].help); text != "" {
		return text
	}
	switch base := strings.TrimSuffix(name, "_max"); {
	case base != name:
		return "Highest one-second value of " + base + " in the last ten seconds."
	case strings.HasSuffix(name, "_latency"):
		return strings.ReplaceAll(name, "_", " ") + ", in seconds. Reported only while there is traffic."
	}
	return strings.ReplaceAll(name, "_", " ") + "."
}

func number(n int) string { return strconv.Itoa(n) }
