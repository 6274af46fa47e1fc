package config

import (
	"errors"
	"strconv"
	"strings"
)

// redisTable lists the directives of Redis 7.0 that its own redis.conf doesn't
// set, so that CONFIG GET shows them and what it shows can be set. Nothing here
// reads them.
var redisTable = []directive{
	// Redis's allocator, files and processes.
	{name: "active-defrag-cycle-max", def: "25", flags: cosmetic, value: inertInt("active-defrag-cycle-max", 1, 99), doc: noDefrag},
	{name: "active-defrag-cycle-min", def: "1", flags: cosmetic, value: inertInt("active-defrag-cycle-min", 1, 99), doc: noDefrag},
	{name: "active-defrag-ignore-bytes", def: "100mb", flags: cosmetic, value: inertMemory("active-defrag-ignore-bytes"), doc: noDefrag},
	{name: "active-defrag-max-scan-fields", def: "1000", flags: cosmetic, value: inertInt("active-defrag-max-scan-fields", 1, maxInt64), doc: noDefrag},
	{name: "active-defrag-threshold-lower", def: "10", flags: cosmetic, value: inertInt("active-defrag-threshold-lower", 0, 1000), doc: noDefrag},
	{name: "active-defrag-threshold-upper", def: "100", flags: cosmetic, value: inertInt("active-defrag-threshold-upper", 0, 1000), doc: noDefrag},
	{name: "active-expire-effort", def: "1", flags: cosmetic, value: inertInt("active-expire-effort", 1, 10),
		doc: "No effect: the primary deletes keys when they expire."},
	{name: "aof-disable-auto-gc", def: "no", flags: cosmetic, value: inertBool("aof-disable-auto-gc"), doc: "No effect: outdated append-only files are always deleted after a rewrite."},
	{name: "server_cpulist", others: []string{"server-cpulist"}, def: `""`, flags: immutable | cosmetic, value: inertText("server_cpulist"), doc: noPinning},
	{name: "bio_cpulist", others: []string{"bio-cpulist"}, def: `""`, flags: immutable | cosmetic, value: inertText("bio_cpulist"), doc: noPinning},
	{name: "aof_rewrite_cpulist", others: []string{"aof-rewrite-cpulist"}, def: `""`, flags: immutable | cosmetic, value: inertText("aof_rewrite_cpulist"), doc: noPinning},
	{name: "bgsave_cpulist", others: []string{"bgsave-cpulist"}, def: `""`, flags: immutable | cosmetic, value: inertText("bgsave_cpulist"), doc: noPinning},
	{name: "crash-log-enabled", def: "yes", flags: cosmetic, value: inertBool("crash-log-enabled"), doc: "No effect: the Go runtime writes its own crash report."},
	{name: "crash-memcheck-enabled", def: "yes", flags: cosmetic, value: inertBool("crash-memcheck-enabled"), doc: "No effect: Quorate runs no memory test after a crash."},
	{name: "ignore-warnings", def: `""`, flags: cosmetic, value: inertText("ignore-warnings"), doc: "No effect: the warnings that it suppresses concern forking, and Quorate does not fork."},
	{name: "latency-tracking", def: "yes", value: boolean(func(s *Settings) *bool { return &s.LatencyTracking }),
		doc: "Whether to record the latency of each command for `INFO latencystats` and `LATENCY " +
			"HISTOGRAM`."},
	{name: "latency-tracking-info-percentiles", def: "50 99 99.9", flags: multi,
		value: percentiles{list{at: func(s *Settings) *[]string { return &s.LatencyPercentiles }}},
		doc:   "The percentiles that `INFO latencystats` reports."},
	{name: "propagation-error-behavior", def: "ignore", flags: cosmetic,
		value: inertEnum("propagation-error-behavior", "ignore", "panic", "panic-on-replicas"),
		doc:   "No effect: a replica that diverges is rebuilt from the others."},
	{name: "shutdown-on-sigint", def: "default", flags: multi | cosmetic,
		value: inert{name: "shutdown-on-sigint", words: anyWords, parse: shutdownFlags}, doc: noSave},
	{name: "shutdown-on-sigterm", def: "default", flags: multi | cosmetic,
		value: inert{name: "shutdown-on-sigterm", words: anyWords, parse: shutdownFlags}, doc: noSave},
	{name: "shutdown-timeout", def: "10", flags: cosmetic, value: inertInt("shutdown-timeout", 0, maxInt), doc: "No effect: a node hands over its primary roles before it stops."},
	{name: "key-load-delay", def: "0", flags: cosmetic | hidden, value: inertInt("key-load-delay", -maxInt-1, maxInt),
		doc: "No effect: the server keeps responding to clients while it loads data."},
	{name: "loading-process-events-interval-bytes", def: "2097152", flags: cosmetic | hidden,
		value: inertInt("loading-process-events-interval-bytes", 1024, maxInt), doc: "No effect: no data is served until loading is complete."},
	{name: "rdb-key-save-delay", def: "0", flags: cosmetic | hidden, value: inertInt("rdb-key-save-delay", -maxInt-1, maxInt),
		doc: "No effect: writes do not wait for snapshots, so a slower snapshot would reveal nothing."},

	// Sockets.
	{name: "socket-mark-id", def: "0", flags: immutable | unsupported, value: inertInt("socket-mark-id", 0, 1<<32-1), doc: "Sets a firewall mark on the server's sockets.",
		instead: "match on the ports or on the user of the process in your firewall rules instead"},

	// Cluster and replicas.
	{name: "cluster-link-sendbuf-limit", def: "0", flags: cosmetic, value: inertMemory("cluster-link-sendbuf-limit"),
		doc: "No effect: connections between nodes have built-in limits."},
	{name: "cluster-replica-no-failover", aliases: []string{"cluster-slave-no-failover"}, def: "no", flags: unsupported,
		value: inertBool("cluster-replica-no-failover"), doc: "Prevents this node from becoming a primary.",
		instead: "any replica that has all acknowledged writes can become the primary"},
	{name: "replica-announce-port", aliases: []string{"slave-announce-port"}, def: "0", flags: cosmetic, value: inertInt("replica-announce-port", 0, 65535), doc: noReplicas},
	{name: "replica-ignore-disk-write-errors", def: "no", flags: cosmetic, value: inertBool("replica-ignore-disk-write-errors"),
		doc: "No effect: a node stops if its disk fails."},
	{name: "replicaof", aliases: []string{"slaveof"}, def: `""`, flags: immutable | multi, value: otherServer{},
		doc: "The host and port of a server from which this node replicates, starting with its first " +
			"startup, as with the `REPLICAOF` command. If the node already has data, the directive is " +
			"ignored and the last `REPLICAOF` command applies. It is not allowed in cluster mode.",
		differs: "A node with this directive does not load `dump.rdb` or append-only files. It gets its " +
			"data from its primary."},
}

const (
	noDefrag   = "No effect: memory is always compacted in the background."
	noPinning  = "No effect: Quorate does not pin threads to CPUs."
	noSave     = "No effect: on a signal, the node hands over its primary roles and stops. Every acknowledged write is already in the Raft log."
	noReplicas = "No effect: replicas are identified by the address of their node."
)

var (
	errSaveNoSave = errors.New("shutdown options SAVE and NOSAVE can't be used simultaneously")
)

// otherServer is the value of replicaof: a host and a port, or "no one".
type otherServer struct{}

// Errors of replicaof, in Redis's words.
var (
	errReplicaOfWords = errors.New("wrong number of arguments")
	errReplicaOfPort  = errors.New("Invalid master port")
)

func (otherServer) set(s *Settings, args []string, _ bool) error {
	args = strings.Fields(strings.Join(args, " "))
	if len(args) == 0 || len(args) == 2 && strings.EqualFold(args[0], "no") && strings.EqualFold(args[1], "one") {
		s.ReplicaOf = ""
		return nil
	}
	if len(args) != 2 {
		return errReplicaOfWords
	}
	if port, err := strconv.Atoi(args[1]); err != nil || port < 0 || port > 65535 {
		return errReplicaOfPort
	}
	s.ReplicaOf = args[0] + " " + args[1]
	return nil
}

func (otherServer) get(s *Settings) string { return s.ReplicaOf }

// lines has none for a server that follows nobody, as in Redis.
func (v otherServer) lines(s *Settings, name string) []string {
	if s.ReplicaOf == "" {
		return nil
	}
	return []string{name + " " + s.ReplicaOf}
}

// shutdownFlags are default alone or any of the others, in Redis's order.
func shutdownFlags(arg string) (string, error) {
	parse := enumParser("default", "save", "nosave", "now", "force")
	given := map[string]bool{}
	for _, w := range strings.Fields(arg) {
		name, err := parse(w)
		if err != nil {
			return "", err
		}
		given[name] = true
	}
	delete(given, "default")
	if given["save"] && given["nosave"] {
		return "", errSaveNoSave
	}
	var out []string
	for _, name := range []string{"save", "nosave", "now", "force"} {
		if given[name] {
			out = append(out, name)
		}
	}
	if len(out) == 0 {
		return "default", nil
	}
	return strings.Join(out, " "), nil
}
