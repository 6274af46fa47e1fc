package config

import (
	"slices"
	"strings"
)

// otherTable lists the directives that Redis 7.0 doesn't have and that stand in the files of
// other versions, from 2.6 on, and of Valkey, so that these files start this server.
// CONFIG doesn't show them, as 7.0 doesn't.
var otherTable = []directive{
	// Older than 7.0. Redis 7.0 skips the first three, too.
	ignored("list-max-ziplist-entries", "see `list-max-listpack-size`."),
	ignored("list-max-ziplist-value", "see `list-max-listpack-size`."),
	ignored("lua-replicate-commands", "a script always has the same effects on all replicas."),
	only("gopher-enabled", "no", "Enables the Gopher protocol.", "Gopher support was removed in Redis 7.0"),
	ignored("maxheap", "specific to Redis for Windows. Use `maxmemory`."),
	ignored("heapdir", "specific to Redis for Windows."),

	// Newer Redis.
	only("locale-collate", "", "Sets the collation of `SORT` with `ALPHA`. `C` and `POSIX` are accepted too.",
		"SORT with ALPHA compares bytes, so that all replicas agree").
		with("C", "POSIX"),
	ignored("set-max-listpack-entries", "sets use the encodings of Redis 7.0."),
	ignored("set-max-listpack-value", "sets use the encodings of Redis 7.0."),
	ignored("cluster-announce-human-nodename", "the name is used only in Redis's log."),
	ignored("cluster-compatibility-sample-ratio", "Quorate does not collect this `INFO` statistic."),
	ignored("replica-full-sync-buffer-limit", "replicas are synchronized with Raft snapshots."),
	ignored("repl-rdb-channel", "replicas are synchronized with Raft snapshots."),
	ignored("lookahead", "specific to how Redis parses commands."),
	ignored("cluster-slot-migration-handoff-max-lag-bytes", "specific to slot migration in Redis 8."),
	ignored("cluster-slot-migration-write-pause-timeout", "specific to slot migration in Redis 8."),
	ignored("stream-idmp-duration", "the duration is 100 seconds unless you change it with `XCFGSET`."),
	ignored("stream-idmp-maxsize", "the limit is 100 IDs per producer unless you change it with `XCFGSET`."),
	only("cluster-slot-stats-enabled", "no", "Enables additional statistics per slot.", "CLUSTER SLOT-STATS reports only key counts; use the /metrics endpoint for other statistics"),

	// Valkey.
	ignored("hide-user-data-from-log", "specific to Valkey's log."),
	ignored("dual-channel-replication-enabled", "replicas are synchronized with Raft snapshots."),
	ignored("extended-redis-compatibility", "Quorate always identifies itself as Redis. See `quorate-redis-version`."),
	ignored("rdb-version-check", "the contents of an RDB file, not its version, determine whether it can be loaded."),
	ignored("cluster-blacklist-ttl", "a forgotten node never rejoins the cluster."),
	ignored("cluster-ping-interval", "Raft's timeouts are derived from `cluster-node-timeout`."),
	ignored("cluster-manual-failover-timeout", "failover uses a Raft election."),
	ignored("cluster-slot-migration-log-max-len", "specific to slot migration in Valkey."),
	ignored("slot-migration-max-failover-repl-bytes", "specific to slot migration in Valkey."),
	ignored("active-defrag-cycle-us", "memory is always compacted in the background."),
	ignored("events-per-io-thread", "see `io-threads`."),
	ignored("io-threads-always-active", "see `io-threads`."),
	ignored("prefetch-batch-max-size", "see `io-threads`."),
	ignored("min-io-threads-avoid-copy-reply", "see `io-threads`."),
	ignored("min-string-size-avoid-copy-reply", "see `io-threads`."),
	ignored("min-string-size-avoid-copy-reply-threaded", "see `io-threads`."),
	ignored("max-new-connections-per-cycle", "connections are accepted as they arrive."),
	ignored("max-new-tls-connections-per-cycle", "connections are accepted as they arrive."),
	{name: "log-format", def: "legacy", flags: lineOnly | foreign, value: enum(func(s *Settings) *string { return &s.LogFormat }, "legacy", "logfmt", "json"),
		doc: "The format of the server log: `legacy`, `logfmt` or `json`. The last two have the fields " +
			"`pid`, `timestamp`, `level` and `message`."},
	{name: "log-timestamp-format", def: "legacy", flags: lineOnly | foreign, value: enum(func(s *Settings) *string { return &s.LogTimes }, "legacy", "iso8601", "milliseconds"),
		doc: "The format of timestamps in the server log: `legacy`, `iso8601`, or `milliseconds` since " +
			"the Unix epoch."},
	ignored("cluster-config-save-behavior", "cluster state is always written to disk before it takes effect."),
	ignored("hash-seed", "`SCAN` always uses the same order on all nodes."),
	ignored("tls-auto-reload-interval", "certificate files are reloaded within seconds of a change."),
	only("import-mode", "no", "Keeps expired keys while data is imported.", "import data with \"quorate restore\""),
	{name: "unixsocketgroup", def: `""`, flags: lineOnly | foreign, value: text(func(s *Settings) *string { return &s.UnixSocketGroup }),
		doc: "The group that owns the `unixsocket` file. If empty, it is the group of the process."},
	only("mptcp", "no", "Enables Multipath TCP.", "only standard TCP is available"),
	only("repl-mptcp", "no", "Enables Multipath TCP between nodes.", "only standard TCP is available"),
	only("rdma-bind", "", "Sets the addresses for RDMA.", "only standard TCP is available"),
	only("rdma-port", "0", "Sets the port for RDMA.", "only standard TCP is available"),
	ignored("rdma-rx-size", "see `rdma-port`."),
	ignored("rdma-completion-vector", "see `rdma-port`."),
	only("lua-enable-insecure-api", "no", "Enables deprecated Lua functions.", "scripts have the same Lua functions as in Redis 7.0"),
	only("lua-enable-deprecated-api", "no", "Enables deprecated Lua functions.", "scripts have the same Lua functions as in Redis 7.0"),
	only("cluster-announce-client-ipv4", "", announceClient, insteadAnnounce),
	only("cluster-announce-client-ipv6", "", announceClient, insteadAnnounce),
	only("cluster-announce-client-port", "0", announceClient, insteadAnnounce),
	only("cluster-announce-client-tls-port", "0", announceClient, insteadAnnounce),

	// Not to be had here whatever their value.
	refused("loadmodule", "Loads a module.", noModules),
	{name: "sentinel", flags: multi | lineOnly | foreign, value: sentinelValue{},
		doc: "In the file of a data node, only `sentinel monitor NAME ADDRESS PORT QUORUM` is " +
			"accepted, and only if several nodes form one server in plain mode. It sets the name by " +
			"which Sentinel clients find these nodes. The address, port and quorum are ignored. " +
			"Without this line, the nodes accept any name.\n" +
			"A Sentinel process (`--sentinel`) reads all directives of Redis's `sentinel.conf`. These " +
			"have no effect: `failover-timeout`, `parallel-syncs`, `master-reboot-down-after-period`, " +
			"`rename-command`, `sentinel-user` and `sentinel-pass`.\n" +
			"A Sentinel listens for nodes on its own port plus 10000, and 1000 higher for each " +
			"additional server that it monitors. If that port is in use, it chooses another below " +
			"the system's ephemeral port range, logs it and keeps using it. Behind a firewall, set " +
			"`quorate-peer-port`. Its " +
			"clients count toward `maxclients`, and there are no client connections from other " +
			"Sentinels.\n" +
			"`SENTINEL REMOVE` waits until the server's nodes no longer count this Sentinel's vote. " +
			"`SENTINEL RESET` removes unreachable nodes from the membership on all other nodes. Each " +
			"takes a few seconds. `SENTINEL DEBUG` changes only the timers that apply to Quorate, and " +
			"`SENTINEL INFO-CACHE` returns no `INFO` text.\n" +
			"When data nodes answer Sentinel commands, `SENTINEL SET`, `SENTINEL CONFIG SET` and " +
			"`SENTINEL DEBUG` reject any value other than the one in effect, and `SENTINEL REMOVE` is " +
			"always rejected."},
}

const (
	announceClient  = "Advertises different addresses to clients and to nodes."
	insteadAnnounce = "clients and nodes use the same address; set cluster-announce-ip or cluster-announce-hostname"
)

const noModules = "modules run only in Redis; remove this line"

// ignored is a directive with one argument, whatever it is.
func ignored(name, why string) directive {
	return directive{name: name, flags: lineOnly | foreign | cosmetic, value: checkedLine{count: 1}, doc: "No effect: " + why}
}

// only is a directive that asks for something that isn't there, unless it has this argument.
func only(name, arg, doc, instead string) directive {
	return directive{name: name, def: Quote(arg), flags: lineOnly | foreign, value: checkedLine{name: name, accepted: []string{arg}, instead: instead},
		doc: doc, instead: instead}
}

// with returns the directive with further arguments that it may have.
func (d directive) with(args ...string) directive {
	v := d.value.(checkedLine)
	v.accepted = slices.Concat(v.accepted, args)
	d.value = v
	return d
}

// refused is a directive that can't be had with any argument.
func refused(name, doc, instead string) directive {
	return directive{name: name, flags: lineOnly | foreign, value: checkedLine{name: name, instead: instead}, doc: doc, instead: instead}
}

// checkedLine is the value of a directive of which nothing is kept: it is checked and the line
// stays in the file.
type checkedLine struct {
	count    int      // of arguments; 0: as accepted says
	accepted []string // in any case
	name     string
	instead  string
}

func (v checkedLine) set(_ *Settings, args []string, _ bool) error {
	arg := strings.Join(args, " ")
	if v.count > 0 && len(args) != v.count {
		return errBadDirective // as Redis 7.0 says of those that it skips
	}
	if v.count > 0 || slices.ContainsFunc(v.accepted, func(a string) bool { return strings.EqualFold(a, arg) }) {
		return nil
	}
	return notSupported(v.name, v.instead)
}

func (checkedLine) get(*Settings) string { return "" }

func (checkedLine) lines(*Settings, string) []string { return nil }

// modulePrefixes begin the names of directives of the modules that Redis 8 brings along.
var modulePrefixes = []string{"search-", "ts-", "bf-", "cf-", "json-"}

// unknown is the error for a line whose first word is no directive.
func unknown(name string) error {
	if strings.Contains(name, ".") || slices.ContainsFunc(modulePrefixes, func(p string) bool { return strings.HasPrefix(name, p) }) {
		return notSupported(name, "it configures a Redis module; remove this line")
	}
	return errBadDirective
}
