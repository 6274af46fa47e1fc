package config

import (
	"slices"
	"strings"
)

// This file divides the directives into cluster-wide and node-local ones.
//
// A cluster must look like one server. A directive is therefore cluster-wide if a client could
// notice a difference when another node answers it or becomes the primary for its key. CONFIG SET
// of such a directive goes through the control group. Forwarding the command to each node instead
// would miss the nodes that are down.
//
// Directives about one machine's network, disk or process apply only to the node that receives the
// command. Directives without effect follow the same rule, because CONFIG GET shows them. A new
// directive that CONFIG SET can change is cluster-wide unless it is listed here.

// nodeDirectives lists the node-local directives, grouped by reason.
var nodeDirectives = []string{
	// The node's listening and advertised addresses.
	"port", "bind", "bind-source-addr",
	"cluster-announce-ip", "cluster-announce-hostname", "cluster-announce-port", "cluster-announce-tls-port", "cluster-announce-bus-port",
	"replica-announce-ip", "replica-announce-port", "replica-announced", "availability-zone",
	// Whether its clients can reach the addresses of the other nodes.
	"quorate-send-moving",
	// Its behavior as a replica.
	"replica-read-only", "replica-serve-stale-data", "replica-priority", "quorate-witness",
	// What the Redis and Valkey servers that replicate from it can load.
	"quorate-replica-modules",
	// Its files. One node may keep append-only files for the whole cluster.
	"dir", "dbfilename", "appendonly", "aof-load-truncated", "auto-aof-rewrite-percentage", "auto-aof-rewrite-min-size",
	// What it may omit when it imports data.
	"quorate-skip-unsupported",
	// The machine's limits: file descriptors, memory, disk space and the OOM killer.
	"maxclients", "quorate-memory-limit", "quorate-min-free-bytes", "oom-score-adj", "oom-score-adj-values",
	// The CPU time and memory that a script may use while the node is the primary.
	"quorate-script-steps", "quorate-script-memory",
	// Its process and its log.
	"quorate-when-removed", "loglevel", "proc-title-template", "shutdown-on-sigint", "shutdown-on-sigterm", "shutdown-timeout", "crash-log-enabled", "crash-memcheck-enabled",
	// The highest feature level that it allows. The cluster uses the minimum over all nodes.
	"quorate-feature-level",
	// Each node transfers the leadership of its own shards.
	"quorate-spread-leaders-after",
	// Stored replies of ONCE, the RDB format, cross-slot commands and the log of large commands.
	// These should be cluster-wide, but programs depend on the released list of cluster-wide
	// directives.
	"quorate-once-ttl", "quorate-once-memory", "quorate-rdb-format",
	"quorate-cross-slot", "commandlog-request-larger-than", "commandlog-large-request-max-len", "commandlog-reply-larger-than", "commandlog-large-reply-max-len",
	// TLS settings; see nodePrefix.
	"quorate-tls-node-names", "quorate-client-tls", "quorate-peer-tls-cert-file", "quorate-peer-tls-key-file", "quorate-peer-tls-ca-cert-file",
}

// nodePrefix starts the names of the TLS directives. They are node-local because they must match
// the node's certificates, and are accepted or rejected together.
const nodePrefix = "tls-"

// everywhere reports whether the directive is cluster-wide.
func (d *directive) everywhere() bool {
	return d.flags&(immutable|lineOnly|foreign) == 0 && !strings.HasPrefix(d.name, nodePrefix) && !slices.Contains(nodeDirectives, d.name)
}

// everywhereNames is the value of quorate-cluster-settings, which lists the cluster-wide
// directives.
type everywhereNames struct{}

func (everywhereNames) names() []string {
	var names []string
	for _, name := range sortedNames {
		if d := byName[name]; d.name == name && d.everywhere() {
			names = append(names, name)
		}
	}
	return names
}

// set ignores the value, because a saved configuration may have the list of another release.
func (v everywhereNames) set(s *Settings, args []string, _ bool) error {
	arg := strings.Join(args, " ")
	s.ClusterSettingsIgnored = arg != "" && arg != v.get(nil)
	return nil
}

func (v everywhereNames) get(*Settings) string { return strings.Join(v.names(), " ") }

func (everywhereNames) lines(*Settings, string) []string { return nil }
