package config

import (
	"math"
)

// inertBool is a shape of directives that nothing reads, as are those below.
func inertBool(name string) value {
	return inert{name: name, parse: func(arg string) (string, error) {
		b, err := parseBool(arg)
		return formatBool(b), err
	}}
}

func inertInt(name string, min, max int64) value {
	return inert{name: name, parse: canonicalInt(intParser(min, max))}
}

func inertMemory(name string) value {
	return inert{name: name, parse: canonicalInt(memoryParser(0, math.MaxInt64))}
}

func canonicalInt(parse func(string) (int64, error)) func(string) (string, error) {
	return func(arg string) (string, error) {
		n, err := parse(arg)
		return formatInt(n), err
	}
}

func inertEnum(name string, words ...string) value {
	return inert{name: name, parse: enumParser(words...)}
}

func inertText(name string) value {
	return inert{name: name, parse: anyText, quote: true}
}

// inertTable lists what the redis.conf files of Redis 6.2 and 7.0 set, so that
// they load unchanged, and that nothing here reads. Directives marked cosmetic
// take every value Redis takes: they tune how Redis works inside, or ask for
// what always holds here. Those marked unsupported take only the default.
var inertTable = []directive{
	{name: "always-show-logo", def: "no", flags: immutable | cosmetic, value: inertBool("always-show-logo"),
		doc: "No effect: there is no logo."},
	{name: "set-proc-title", def: "yes", flags: immutable | cosmetic, value: inertBool("set-proc-title"),
		doc: "No effect: Quorate does not change the process title."},
	{name: "proc-title-template", def: `"{title} {listen-addr} {server-mode}"`, flags: cosmetic, value: inertText("proc-title-template"),
		doc: "No effect: Quorate does not change the process title."},
	{name: "hz", def: "10", flags: cosmetic, value: inertInt("hz", 0, maxInt),
		doc: "No effect: background work has no fixed frequency."},
	{name: "dynamic-hz", def: "yes", flags: cosmetic, value: inertBool("dynamic-hz"),
		doc: "No effect: see `hz`."},
	{name: "io-threads", def: "1", flags: immutable | cosmetic, value: inertInt("io-threads", 1, 128),
		doc: "No effect: connections are served on all cores that other programs leave idle, and on at " +
			"least half of the cores. To use N cores, set the environment variable `GOMAXPROCS=N`. " +
			"`taskset` and the CPU quota of a container also limit the number."},
	{name: "io-threads-do-reads", def: "no", flags: immutable | cosmetic, value: inertBool("io-threads-do-reads"),
		doc: "No effect: see `io-threads`."},
	{name: "disable-thp", def: "yes", flags: immutable | cosmetic, value: inertBool("disable-thp"),
		doc: "No effect: transparent huge pages are costly for Redis because it forks, and Quorate " +
			"does not fork."},
	{name: "jemalloc-bg-thread", def: "yes", flags: cosmetic, value: inertBool("jemalloc-bg-thread"),
		doc: "No effect: Quorate does not use jemalloc."},
	{name: "activerehashing", def: "yes", flags: cosmetic, value: inertBool("activerehashing"),
		doc: "No effect: hash tables always grow incrementally."},
	{name: "activedefrag", def: "no", flags: cosmetic, value: inertBool("activedefrag"),
		doc: noDefrag},
	{name: "oom-score-adj", def: "no", flags: needsHook, value: oomMode(func(s *Settings) *string { return &s.OOMScore.Mode }),
		doc: "Whether the server sets its score for the Linux out-of-memory killer, which ranges from " +
			"-1000 to 1000. With `absolute`, the score is the first of `oom-score-adj-values`. With " +
			"`relative` or `yes`, that value is added to the score at startup. With `no`, the score " +
			"is unchanged. A score below the one at startup requires `CAP_SYS_RESOURCE`."},
	{name: "oom-score-adj-values", def: "0 200 800", flags: multi | needsHook, value: oomValues{},
		doc: "Three values for `oom-score-adj`, as in Redis. Only the first is used, because a node is " +
			"a single process that does not fork to save."},
	{name: "sanitize-dump-payload", def: "no", flags: cosmetic, value: inertEnum("sanitize-dump-payload", "no", "yes", "clients"),
		doc: "No effect: payloads are always fully validated."},

	// Memory limits.
	{name: "replica-ignore-maxmemory", aliases: []string{"slave-ignore-maxmemory"}, def: "yes", flags: cosmetic, value: inertBool("replica-ignore-maxmemory"),
		doc: "No effect: only the primary of a shard evicts keys."},
	{name: "lazyfree-lazy-eviction", def: "no", flags: cosmetic, value: inertBool("lazyfree-lazy-eviction"),
		doc: "No effect: the garbage collector frees memory in the background, so clients never wait " +
			"for it."},
	{name: "lazyfree-lazy-expire", def: "no", flags: cosmetic, value: inertBool("lazyfree-lazy-expire"),
		doc: "No effect: see `lazyfree-lazy-eviction`."},
	{name: "lazyfree-lazy-server-del", def: "no", flags: cosmetic, value: inertBool("lazyfree-lazy-server-del"),
		doc: "No effect: see `lazyfree-lazy-eviction`."},
	{name: "lazyfree-lazy-user-del", def: "no", flags: cosmetic, value: inertBool("lazyfree-lazy-user-del"),
		doc: "No effect: see `lazyfree-lazy-eviction`."},
	{name: "lazyfree-lazy-user-flush", def: "no", flags: cosmetic, value: inertBool("lazyfree-lazy-user-flush"),
		doc: "No effect: see `lazyfree-lazy-eviction`."},

	// RDB and AOF files, whose place snapshots and the Raft log take.
	{name: "rdb-del-sync-files", def: "no", flags: cosmetic, value: inertBool("rdb-del-sync-files"),
		doc: "No effect: replication leaves no RDB files behind."},
	{name: "rdb-save-incremental-fsync", def: "yes", flags: cosmetic, value: inertBool("rdb-save-incremental-fsync"),
		doc: "No effect: this option tunes how Redis writes to disk."},
	{name: "no-appendfsync-on-rewrite", def: "no", flags: cosmetic, value: inertBool("no-appendfsync-on-rewrite"),
		doc: "No effect: the Raft log is synced according to `appendfsync`, even during a rewrite."},
	{name: "aof-use-rdb-preamble", def: "yes", flags: cosmetic, value: inertBool("aof-use-rdb-preamble"),
		doc: "No effect: the base append-only file is always in RDB format."},
	{name: "aof-timestamp-enabled", def: "no", flags: cosmetic, value: inertBool("aof-timestamp-enabled"),
		doc: "No effect: every Raft log entry has a timestamp."},
	{name: "aof-rewrite-incremental-fsync", def: "yes", flags: cosmetic, value: inertBool("aof-rewrite-incremental-fsync"),
		doc: "No effect: this option tunes how Redis writes to disk."},

	// Replication and cluster, whose place Raft takes.
	{name: "replica-lazy-flush", aliases: []string{"slave-lazy-flush"}, def: "no", flags: cosmetic, value: inertBool("replica-lazy-flush"),
		doc: "No effect: a restored snapshot replaces the data at once."},
	{name: "repl-timeout", def: "60", flags: cosmetic, value: inertInt("repl-timeout", 1, maxInt),
		doc: "No effect: Raft's timeouts are derived from `cluster-node-timeout`."},
	{name: "repl-diskless-sync", def: "yes", flags: cosmetic, value: inertBool("repl-diskless-sync"),
		doc: "No effect: replicas are synchronized with Raft snapshots."},
	{name: "repl-diskless-sync-delay", def: "5", flags: cosmetic, value: inertInt("repl-diskless-sync-delay", 0, maxInt),
		doc: "No effect: replicas are synchronized with Raft snapshots."},
	{name: "repl-diskless-sync-max-replicas", def: "0", flags: cosmetic, value: inertInt("repl-diskless-sync-max-replicas", 0, maxInt),
		doc: "No effect: replicas are synchronized with Raft snapshots."},
	{name: "repl-diskless-load", def: "disabled", flags: cosmetic, value: inertEnum("repl-diskless-load", "disabled", "on-empty-db", "swapdb", "flush-before-load"),
		doc: "No effect: a snapshot is complete on disk before it is loaded."},
	{name: "repl-disable-tcp-nodelay", def: "no", flags: cosmetic, value: inertBool("repl-disable-tcp-nodelay"),
		doc: "No effect: connections between nodes never delay packets, because writes wait for them."},
	{name: "repl-backlog-size", def: "1mb", flags: cosmetic, value: inertMemory("repl-backlog-size"),
		doc: "No effect: the Raft log serves as the replication backlog."},
	{name: "repl-backlog-ttl", def: "3600", flags: cosmetic, value: inertInt("repl-backlog-ttl", 0, maxInt64),
		doc: "No effect: the Raft log serves as the replication backlog."},
	{name: "cluster-replica-validity-factor", aliases: []string{"cluster-slave-validity-factor"}, def: "10", flags: cosmetic,
		value: inertInt("cluster-replica-validity-factor", 0, maxInt),
		doc:   "No effect: only a replica that has every acknowledged write can become the primary."},
	{name: "cluster-migration-barrier", def: "1", flags: cosmetic, value: inertInt("cluster-migration-barrier", 0, maxInt),
		doc: "No effect: a shard always keeps as many replicas as it can."},
}
