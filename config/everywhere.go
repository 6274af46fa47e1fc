package config

import (
	"slices"
	"strings"
)

// A cluster is one server to its clients. So what a client would notice when another node answers it, or leads the group of
// its key, holds on all nodes: CONFIG SET of such a directive goes through the control group. What is about one machine,
// its network, its disk or its process belongs to the node that gets the command. Directives without effect follow the same
// rule, as CONFIG GET shows them. To have each node forward CONFIG SET to the others was turned down: those that are down would
// keep other values than the rest.
//
// Whoever adds a directive gets one that holds everywhere, unless it is named here.

// nodeDirectives belong to a node, each for the reason that stands above it.
var nodeDirectives = []string{
	// Where the node is, and the address that others get.
	"port", "bind", "bind-source-addr",
	"cluster-announce-ip", "cluster-announce-hostname", "cluster-announce-port", "cluster-announce-tls-port", "cluster-announce-bus-port",
	"replica-announce-ip", "replica-announce-port", "replica-announced", "availability-zone",
	// What it does as a replica.
	"replica-read-only", "replica-serve-stale-data", "replica-priority", "quorate-witness",
	// What the Redis and Valkey servers that follow it can load.
	"quorate-replica-modules",
	// Its files. Append-only files are a copy of the data, which one node may keep for all.
	"dir", "dbfilename", "appendonly", "aof-load-truncated", "auto-aof-rewrite-percentage", "auto-aof-rewrite-min-size",
	// What it may omit when it imports data.
	"quorate-skip-unsupported",
	// What the machine allows: descriptors, disk space, the kernel's judgement.
	"maxclients", "quorate-min-free-bytes", "oom-score-adj", "oom-score-adj-values",
	// How long a script may keep its processors, and how much of its memory it may take, while it leads.
	"quorate-script-steps", "quorate-script-memory",
	// Its process and its log.
	"quorate-when-removed", "loglevel", "proc-title-template", "shutdown-on-sigint", "shutdown-on-sigterm", "shutdown-timeout", "crash-log-enabled", "crash-memcheck-enabled",
	// What its build may do: the least that any node allows counts.
	"quorate-feature-level",
	// Each node gives back the groups that it leads itself.
	"quorate-spread-leaders-after",
	// Which commands it takes beyond those of Redis Cluster, which large ones it logs, and how it has replies to ONCE kept, and whom its files are for. They would belong
	// to all nodes, but programs know the released list of these.
	"quorate-once-ttl", "quorate-once-memory", "quorate-rdb-format",
	"quorate-cross-slot", "commandlog-request-larger-than", "commandlog-large-request-max-len", "commandlog-reply-larger-than", "commandlog-large-reply-max-len",
	// It fits the certificates, too; see nodePrefix.
	"quorate-tls-node-names", "quorate-client-tls", "quorate-peer-tls-cert-file", "quorate-peer-tls-key-file", "quorate-peer-tls-ca-cert-file",
}

// nodePrefix begins the names of directives that belong to a node because they fit its certificates: a set of them is
// taken or refused as a whole.
const nodePrefix = "tls-"

// everywhere reports whether CONFIG SET of a directive holds on all nodes of a cluster.
func (d *directive) everywhere() bool {
	return d.flags&(immutable|lineOnly|foreign) == 0 && !strings.HasPrefix(d.name, nodePrefix) && !slices.Contains(nodeDirectives, d.name)
}

// everywhereNames is the value of quorate-cluster-settings: the names of the directives that hold on all nodes.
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
