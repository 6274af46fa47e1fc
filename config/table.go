package config

import "math"

// flags of a directive.
type flags uint16

const (
	// immutable: file and command line only, CONFIG SET refuses it.
	immutable flags = 1 << iota
	// protected: CONFIG SET only as enable-protected-configs allows.
	protected
	// multi: any number of arguments; one argument is split into words again.
	multi
	// needsHook: CONFIG SET refuses a change unless somebody registered OnApply
	// for it, because without that the new value would have no effect.
	needsHook
	// unsupported: only the default is accepted, because the effect does not
	// exist, unless Options.Supported names the directive.
	unsupported
	// cosmetic: accepted, kept and shown, but without effect here, and harmless
	// without; the doc line says why.
	cosmetic
	// hidden: CONFIG GET shows it to who asks for its name, not for a pattern.
	hidden
	// otherDefault: Redis's default is another one, so CONFIG REWRITE writes what
	// CONFIG SET has named also where it is ours.
	otherDefault
	// lineOnly: only lines of a file or the command line have it; CONFIG doesn't
	// know it.
	lineOnly
	// foreign: Redis 7.0 doesn't have it, but files of other versions do.
	foreign
	// checked: Options.Check looks at each line.
	checked
	// alwaysApplied: CONFIG SET asks the hooks also for the value that it has, because
	// what it stands for may have been changed in another way.
	alwaysApplied
	// quoted: CONFIG SET splits the value as a line of a file, so that words can have spaces.
	quoted
)

// directive is one entry of the table.
type directive struct {
	name    string   // lower case
	aliases []string // older names, accepted and shown like the name
	others  []string // names in other versions of Redis and in Valkey, accepted, and shown to who asks for them
	value   value
	def     string // default, as in a file
	flags   flags
	doc     string // purpose, unit, values and the meaning of zero, in Markdown; a line per paragraph
	instead string // of one that is refused: why, and what does its work
	differs string // what is different from Redis 7.0.15, beyond doc, in Markdown for docs/configuration.md
}

const (
	maxInt   = math.MaxInt32
	maxInt64 = math.MaxInt64
	mb       = 1 << 20
	gb       = 1 << 30
)

// table lists the directives of Redis that the server acts on, in the order in which CONFIG GET
// shows them. The files table_*.go list the others. A new directive needs a field in Settings and
// an entry in one of these tables.
var table = []directive{
	// Where the server listens and what it writes.
	{name: "port", def: "6379", flags: needsHook,
		value: integer(0, 65535, func(s *Settings) *int64 { return &s.Port }),
		doc:   "The TCP port for clients. 0 disables the listener."},
	{name: "bind", def: "* -::*", flags: multi | needsHook,
		value: list{func(s *Settings) *[]string { return &s.Bind }, checkBind},
		doc: "The addresses to listen on, at most 16. `*` means all IPv4 addresses and `::*` all IPv6 " +
			"addresses. Prefix an address with `-` if the server should start even when that address " +
			"is unavailable. If empty, the server listens on no address."},
	{name: "unixsocket", def: `""`, flags: immutable,
		value: text(func(s *Settings) *string { return &s.UnixSocket }),
		doc:   "The path of a Unix socket for local clients. If empty, there is no socket.",
		differs: "If another server is using the path, or the path is a file other than a socket, Quorate " +
			"does not replace it and fails to start."},
	{name: "unixsocketperm", def: "0", flags: immutable,
		value: octal(func(s *Settings) *int64 { return &s.UnixSocketPerm }),
		doc: "The permissions of `unixsocket`, in octal. With 0, the umask of the process determines " +
			"them."},
	{name: "protected-mode", def: "yes",
		value: boolean(func(s *Settings) *bool { return &s.ProtectedMode }),
		doc:   "Whether to reject clients from other machines while no password is set."},
	{name: "tcp-backlog", def: "511", flags: immutable | cosmetic,
		value: integer(0, maxInt, func(s *Settings) *int64 { return &s.TCPBacklog }),
		doc: "No effect: the Go runtime takes the length of the queue of pending connections from the " +
			"system's `net.core.somaxconn`."},
	{name: "tcp-keepalive", def: "300",
		value: integer(0, maxInt, func(s *Settings) *int64 { return &s.TCPKeepAlive }),
		doc: "How long a client connection is idle before TCP keepalive probes start, in seconds. " +
			"Unanswered probes are repeated after a third of that time. 0 disables " +
			"the probes."},
	{name: "timeout", def: "0",
		value: integer(0, maxInt, func(s *Settings) *int64 { return &s.Timeout }),
		doc:   "The time after which an idle client is disconnected, in seconds. 0 disables the timeout."},
	{name: "maxclients", def: "10000",
		value: integer(1, math.MaxUint32, func(s *Settings) *int64 { return &s.MaxClients }),
		doc: "The maximum number of simultaneous client connections.\n" +
			"A node needs one file descriptor per client, one per replica that it hosts, two per " +
			"other node, one per 32 MiB of the Raft log, and 128 more. " +
			"If its descriptor limit is too low, the node lowers " +
			"`maxclients` and logs the change. If it runs short of descriptors, it disconnects the " +
			"least recently active clients."},
	{name: "databases", def: "16", flags: immutable,
		value: integer(1, maxInt, func(s *Settings) *int64 { return &s.Databases }),
		doc: "The number of databases available to `SELECT` in plain mode. Use the same value on all " +
			"nodes.",
		differs: "There are at most 65535 databases, even if you set a higher value. If you lower the " +
			"value, the keys of the hidden databases are kept, and they reappear when you raise it " +
			"again."},
	{name: "cluster-databases", def: "1", flags: immutable,
		value:   integer(1, maxInt, func(s *Settings) *int64 { return &s.ClusterDatabases }),
		doc:     "The number of databases available to `SELECT` in cluster mode.",
		differs: "The notes on `databases` apply."},
	{name: "requirepass", def: `""`, flags: alwaysApplied,
		value: text(func(s *Settings) *string { return &s.RequirePass }),
		doc:   "The password of the default user. If empty, no password is required.",
		differs: "`CONFIG SET requirepass` fails while the default user is disabled, because nobody could " +
			"log in with the password. If an ACL change has made this value invalid for the default " +
			"user, `CONFIG GET requirepass` fails and `CONFIG GET *` omits the directive."},
	{name: "user", flags: multi | lineOnly | checked, value: usersValue{},
		doc: "Defines an ACL user: a name followed by rules, as for `ACL SETUSER`. Write one line per " +
			"user. You cannot combine it with `aclfile`."},
	{name: "rename-command", flags: multi | lineOnly | checked, value: renamesValue{},
		doc: "Renames a command: the original name followed by the new name, or by `\"\"` to disable the " +
			"command. Write one line per command. ACL rules continue to use the original name.",
		differs: "`MONITOR`, `SLOWLOG` and the append-only files show the original name, because each node " +
			"may rename the command differently."},
	{name: "aclfile", def: `""`, flags: immutable,
		value: text(func(s *Settings) *string { return &s.ACLFile }),
		doc: "The file that defines ACL users. The server reads it at startup and on `ACL LOAD`, and " +
			"writes it on `ACL SAVE`. If empty, no file is used."},
	{name: "acllog-max-len", def: "128",
		value: integer(0, maxInt64, func(s *Settings) *int64 { return &s.ACLLogMaxLen }),
		doc:   "The maximum number of entries in `ACL LOG`."},
	{name: "acl-pubsub-default", def: "resetchannels",
		value: enum(func(s *Settings) *string { return &s.ACLPubSubDefault }, "allchannels", "resetchannels"),
		doc: "The Pub/Sub channels that new users may access: `allchannels` (all) or `resetchannels` " +
			"(none)."},
	{name: "dir", def: "./", flags: protected, value: directory{},
		doc: "The working directory, which must exist. It holds the RDB file and, by default, the data " +
			"directory (see `quorate-data-dir`). Relative paths in other directives are resolved " +
			"against it.",
		differs: "`CONFIG SET dir` changes the location of the RDB file and of other relative paths, but " +
			"not of the data directory, because the Raft log cannot move while it is being written. " +
			"If you edit `dir` in the file without setting `quorate-data-dir`, the existing data is " +
			"left behind in the old directory."},
	{name: "logfile", def: `""`, flags: immutable,
		value: text(func(s *Settings) *string { return &s.LogFile }),
		doc: "The file to write the server log to. If empty, the server logs to standard output. If " +
			"you set a file, an error that prevents the server from starting is also written to " +
			"standard error."},
	{name: "syslog-enabled", def: "no", flags: immutable,
		value: boolean(func(s *Settings) *bool { return &s.SyslogEnabled }),
		doc:   "Whether to send the server log to syslog as well."},
	{name: "syslog-ident", def: "redis", flags: immutable,
		value: text(func(s *Settings) *string { return &s.SyslogIdent }),
		doc:   "The program name in syslog messages."},
	{name: "syslog-facility", def: "local0", flags: immutable,
		value: enum(func(s *Settings) *string { return &s.SyslogFacility },
			"user", "local0", "local1", "local2", "local3", "local4", "local5", "local6", "local7"),
		doc: "The syslog facility: `user`, or `local0` to `local7`."},
	{name: "loglevel", def: "notice",
		value: logLevel(func(s *Settings) *string { return &s.LogLevel }),
		doc:   "The lowest severity that is logged: `debug`, `verbose`, `notice` or `warning`. `nothing` disables the log."},
	{name: "daemonize", def: "no", flags: immutable,
		value: boolean(func(s *Settings) *bool { return &s.Daemonize }),
		doc:   "Whether to run in the background."},
	{name: "supervised", def: "no", flags: immutable,
		value: enum(func(s *Settings) *string { return &s.Supervised }, "upstart", "systemd", "auto", "no"),
		doc: "The service manager to notify when the server is ready and when it stops: `systemd` " +
			"(through `$NOTIFY_SOCKET`), `upstart` (with `SIGSTOP`), `auto` (whichever started the " +
			"server) or `no`. A supervised server stays in the foreground regardless of `daemonize`."},
	{name: "pidfile", def: `""`, flags: immutable,
		value: text(func(s *Settings) *string { return &s.PidFile }),
		doc: "The file that holds the process ID while the server is running. If empty, no file is " +
			"written, except that a daemonized server writes `/var/run/redis.pid`."},

	// Cluster.
	{name: "cluster-enabled", def: "no", flags: immutable,
		value: boolean(func(s *Settings) *bool { return &s.ClusterEnabled }),
		doc: "Whether to run in cluster mode, in which clients see hash slots and follow `MOVED` " +
			"redirects. `cluster-databases` sets the number of databases in this mode."},
	{name: "cluster-node-timeout", def: "15000",
		value: integer(0, maxInt64, func(s *Settings) *int64 { return &s.ClusterNodeTimeout }),
		doc: "The time within which an unresponsive node is marked as failed, and the upper bound for " +
			"replacing an unresponsive primary, in milliseconds. [Failover](failover.md) is " +
			"normally much faster. However low the value, marking a node as failed takes at least " +
			"two seconds, or six while its connection stays open.\n" +
			"A value above the default turns fast failover off. It also makes elections slower, starting with the next restart. " +
			"In plain mode, `down-after-milliseconds` applies instead if Sentinels monitor the nodes."},
	{name: "cluster-config-file", def: "nodes.conf", flags: immutable,
		value: text(func(s *Settings) *string { return &s.ClusterConfigFile }),
		doc: "The file in `dir` to which the node writes the output of `CLUSTER NODES`, for tools that " +
			"read it. The node never reads this file: the Raft log of the slot map is authoritative.",
		differs: "The file is written shortly after a change. If another node is using the file, this node " +
			"starts without it and logs a message. A file left by another server is kept as " +
			"`nodes.conf.found`."},
	{name: "cluster-require-full-coverage", def: "yes",
		value: boolean(func(s *Settings) *bool { return &s.ClusterFullCoverage }),
		doc: "Whether to reject all commands with keys while any slot is unavailable. A cluster whose " +
			"slots have never been moved or manually assigned keeps serving its available slots " +
			"regardless of this setting.",
		differs: "Commands continue while a shard elects a primary. A slot is unavailable only if it is " +
			"unassigned or its shard has lost its majority."},
	{name: "cluster-allow-reads-when-down", def: "no",
		value: boolean(func(s *Settings) *bool { return &s.ClusterReadsWhenDown }),
		doc: "Whether to serve reads while `cluster-require-full-coverage` causes writes to be " +
			"rejected. These reads see every acknowledged write, so they need a majority of the " +
			"slot's shard. A client that accepts stale data can send `READONLY`.",
		differs: "If the shard has no majority, reads are rejected regardless of this setting, except on " +
			"`READONLY` connections."},
	{name: "cluster-allow-pubsubshard-when-down", def: "yes",
		value: boolean(func(s *Settings) *bool { return &s.ClusterShardPubSubWhenDown }),
		doc: "Whether to accept `SPUBLISH` and `SSUBSCRIBE` while `cluster-require-full-coverage` " +
			"causes commands with keys to be rejected."},

	{name: "cluster-allow-replica-migration", def: "yes",
		value: boolean(func(s *Settings) *bool { return &s.ClusterReplicaMigration }),
		doc: "Whether to move replicas automatically from nodes that host many to nodes that host few. " +
			"Use the same value on all nodes, because the node that makes this decision can change. " +
			"Even with `no`, replicas are moved off nodes that are drained or lost."},

	// Durability.
	{name: "appendfsync", def: "always", flags: needsHook | otherDefault,
		value: enum(func(s *Settings) *string { return &s.AppendFsync }, "everysec", "always", "no"),
		doc: "When the Raft log is synced to disk: `always`, `everysec` or `no`. With `always`, the " +
			"log is synced before a write is acknowledged. With the other values, acknowledged writes " +
			"can be lost if a majority of the replicas lose power.",
		differs: "Redis defaults to `everysec`. `CONFIG REWRITE` therefore writes this directive whenever " +
			"it has been set with `CONFIG SET`, even to the default. With `quorate-log-store boltdb`, " +
			"the log is always synced."},
	{name: "appendonly", def: "no", flags: needsHook,
		value: boolean(func(s *Settings) *bool { return &s.AppendOnly }),
		doc: "Whether to keep a copy of the data in Redis-format append-only files in `appenddirname`. " +
			"In cluster mode, the files contain all shards that the node hosts. Every write is stored " +
			"in the Raft log regardless of this setting.",
		differs: "The files are a copy that is written alongside the Raft log, so a crash can leave them " +
			"up to one second behind. A new node that finds a `dump.rdb` but no append-only files " +
			"loads the RDB file instead of starting empty. See [Files](divergence.md#files)."},
	{name: "appendfilename", def: `"appendonly.aof"`, flags: immutable,
		value: namePart("appendfilename", "filename", func(s *Settings) *string { return &s.AppendFilename }),
		doc:   "The prefix of the names of the append-only files."},
	{name: "appenddirname", def: `"appendonlydir"`, flags: immutable,
		value: namePart("appenddirname", "dirname", func(s *Settings) *string { return &s.AppendDirName }),
		doc:   "The directory within `dir` that holds the append-only files.",
		differs: "A Redis 6 append-only file that is moved into this directory is deleted once the first " +
			"base file is complete, unless it was truncated. If a file named `appendfilename` " +
			"exists both here and in `dir`, and " +
			"there is no manifest, the server does not start. Every entry in the manifest must end " +
			"with a newline."},
	{name: "auto-aof-rewrite-percentage", def: "100",
		value: integer(0, maxInt, func(s *Settings) *int64 { return &s.AOFRewritePercentage }),
		doc: "The growth of the append-only files since the last rewrite, in percent, that triggers an " +
			"automatic rewrite. 0 disables automatic rewrites."},
	{name: "auto-aof-rewrite-min-size", def: "64mb",
		value: memory(0, maxInt64, func(s *Settings) *int64 { return &s.AOFRewriteMinSize }),
		doc:   "The size, in bytes, below which the append-only files are not rewritten automatically."},
	{name: "aof-load-truncated", def: "yes",
		value: boolean(func(s *Settings) *bool { return &s.AOFLoadTruncated }),
		doc: "Whether a node without data loads append-only files if the last file ends in the middle " +
			"of a command.",
		differs: "The incomplete command is skipped, but the file is not truncated."},
	{name: "save", def: "3600 1 300 100 60 10000", flags: multi,
		value: saveValue{},
		doc: "The save points, as pairs of a time in seconds and a number of changes. The server " +
			"writes the RDB file when both values of a pair are reached, after `FLUSHALL`, and at " +
			"shutdown. If empty, " +
			"the file is never written automatically.",
		differs: "In cluster mode, the file also contains the keys of shards for which the node is only a " +
			"replica.\n" +
			"A large file may be written later than its save point, because nodes take turns, and " +
			"pause for up to nine times as long as their last save took. Durability does not depend " +
			"on the file."},
	{name: "dbfilename", def: "dump.rdb", flags: protected,
		value: fileName("dbfilename", func(s *Settings) *string { return &s.DBFilename }),
		doc: "The name of the RDB file in `dir`. The file is written by `SAVE` and `BGSAVE`, at save " +
			"points and at shutdown. In cluster mode, it contains all shards that the node hosts. In " +
			"plain mode, a node without `quorate-initial-nodes` or `replicaof` loads the file at startup " +
			"as long as no client has ever written to the node.",
		differs: "The file is not loaded at startup in cluster mode, or after a client has written to the " +
			"node. An existing file that this node has neither written nor loaded is kept as " +
			"`dump.rdb.found`. The names `.` and `..` are rejected.\n" +
			"Files written by Quorate use a different compressor and include an auxiliary field with " +
			"the node ID. Their keys are ordered by slot, so databases are interleaved."},
	{name: "rdbcompression", def: "yes",
		value: boolean(func(s *Settings) *bool { return &s.RDBCompression }),
		doc: "Whether to compress strings in the RDB file and in the file sent for `SYNC`. Raft " +
			"snapshots, and `DUMP` in a script, always use compression.",
		differs: "Quorate uses a different compressor, which also tries to compress short strings that " +
			"Redis skips."},
	{name: "rdbchecksum", def: "yes", flags: immutable,
		value: boolean(func(s *Settings) *bool { return &s.RDBChecksum }),
		doc: "Whether to end the RDB file, and the file sent for `SYNC`, with a checksum. With `no`, " +
			"the checksum field is zero. Raft snapshots always have a checksum, and a checksum that " +
			"is present is always verified."},
	{name: "stop-writes-on-bgsave-error", def: "yes",
		value: boolean(func(s *Settings) *bool { return &s.StopWritesOnBgsaveError }),
		doc: "Whether to reject writes with `MISCONF` while save points are configured and the last " +
			"background save has failed.",
		differs: "When disk space is low, writes that need memory and scripts that may write also get " +
			"`MISCONF`. In cluster mode, a node that cannot write its RDB file returns the error for " +
			"the shards of which it is the primary."},

	// Limits on clients.
	{name: "proto-max-bulk-len", def: "512mb",
		value: memory(mb, maxInt64, func(s *Settings) *int64 { return &s.ProtoMaxBulkLen }),
		doc:   "The maximum size of a single command argument, in bytes.",
		differs: "Regardless of this setting, a command or transaction is limited to 128 MiB, because it " +
			"must fit in one message between nodes."},
	{name: "client-query-buffer-limit", def: "1gb",
		value: memory(mb, maxInt64, func(s *Settings) *int64 { return &s.ClientQueryBufferLimit }),
		doc: "The maximum amount of incomplete or [queued](clients.md#pipelines) input from a client, in " +
			"bytes. A client that exceeds it is disconnected.",
		differs: "A request within this limit gets `-OOM` if it " +
			"[does not fit into memory](clients.md#memory-of-clients).\n" +
			"Requests larger than 1 MiB share a budget of 1 GiB, and replies larger than 1 MiB share " +
			"a sixteenth of the machine's memory, or 256 MiB if that is more. " +
			"If memory is limited, each budget is at most one sixteenth of the " +
			"limit. A request or reply that does not fit waits. " +
			"So do requests above 4 KiB, if the smaller ones together exceed the budget. " +
			"Smaller replies that fit may overtake a waiting reply, with up to a quarter of the budget."},
	{name: "client-output-buffer-limit", flags: multi,
		def:   "normal 0 0 0 replica 256mb 64mb 60 pubsub 32mb 8mb 60",
		value: outputLimits{},
		doc: "The limits on unread output for each class of client: the class, a hard limit in bytes, " +
			"a soft limit in bytes, and a time in seconds. A client is disconnected if it exceeds the " +
			"hard limit, or stays above the soft limit for that time. 0 disables a limit.",
		differs: "An unauthenticated client is disconnected if it leaves a reply unread for ten " +
			"seconds, and any other client if it neither reads its pending replies nor sends more " +
			"commands for five minutes. " +
			"While other clients are waiting for buffer space, a client is also disconnected if it " +
			"transfers less than 256 KiB of a large request or reply in ten seconds.\n" +
			"If the unread output of all clients exceeds both 1 GiB and a quarter of the memory, those with " +
			"the most are disconnected. A message counts once for each receiver."},
	{name: "repl-ping-replica-period", aliases: []string{"repl-ping-slave-period"}, def: "10",
		value: integer(1, maxInt, func(s *Settings) *int64 { return &s.ReplPingReplicaPeriod }),
		doc: "The interval between `PING` commands in the replication stream of servers that sent " +
			"`SYNC`, in seconds."},
	{name: "notify-keyspace-events", def: `""`,
		value: events(func(s *Settings) *string { return &s.NotifyKeyspaceEvents }),
		doc: "The classes of keyspace events to publish, together with `K` (keyspace channels) or `E` " +
			"(keyevent channels). If empty, no events are published.",
		differs: "`CONFIG REWRITE` preserves `n` when it is combined with `A`. In cluster mode, the " +
			"primary of the key's shard publishes the event."},
	{name: "tracking-table-max-keys", def: "1000000",
		value: integer(0, maxInt64, func(s *Settings) *int64 { return &s.TrackingTableMaxKeys }),
		doc: "The maximum number of keys tracked for `CLIENT TRACKING`. Above this number, the server " +
			"sends invalidation messages for some keys and stops tracking them. 0 means no limit. " +
			"The server also drops keys if they take a quarter of the " +
			"[process's memory limit](install.md#the-memory-limit-of-the-process), and earlier if memory is short."},
	{name: "slowlog-log-slower-than", aliases: []string{"commandlog-execution-slower-than"}, def: "10000",
		value: integer(-1, maxInt64, func(s *Settings) *int64 { return &s.SlowlogLogSlowerThan }),
		doc: "The execution time at which a command is recorded in the slow log, in microseconds. 0 " +
			"records every command, and -1 disables the log."},
	{name: "slowlog-max-len", aliases: []string{"commandlog-slow-execution-max-len"}, def: "128",
		value: integer(0, maxInt64, func(s *Settings) *int64 { return &s.SlowlogMaxLen }),
		doc:   "The maximum number of entries in the slow log. With 0, no entries are kept."},
	{name: "commandlog-request-larger-than", def: "1048576",
		value: integer(-1, maxInt64, func(s *Settings) *int64 { return &s.LogRequestsFrom }),
		doc: "The total argument size, in bytes, at which a command is recorded in the large-request " +
			"log of `COMMANDLOG`. 0 records every command, and -1 disables the log."},
	{name: "commandlog-large-request-max-len", def: "128",
		value: integer(0, maxInt64, func(s *Settings) *int64 { return &s.LargeRequestsMaxLen }),
		doc:   "The maximum number of entries in the large-request log. With 0, no entries are kept."},
	{name: "commandlog-reply-larger-than", def: "1048576",
		value: integer(-1, maxInt64, func(s *Settings) *int64 { return &s.LogRepliesFrom }),
		doc: "The reply size, in bytes, at which a command is recorded in the large-reply log of " +
			"`COMMANDLOG`. 0 records every command, and -1 disables the log."},
	{name: "commandlog-large-reply-max-len", def: "128",
		value: integer(0, maxInt64, func(s *Settings) *int64 { return &s.LargeRepliesMaxLen }),
		doc:   "The maximum number of entries in the large-reply log. With 0, no entries are kept."},
	{name: "lua-time-limit", aliases: []string{"busy-reply-threshold"}, def: "5000",
		value: integer(0, maxInt64, func(s *Settings) *int64 { return &s.LuaTimeLimit }),
		doc: "How long a script may run before other commands get a `BUSY` error, in milliseconds. " +
			"This limit does not stop the script; `quorate-script-steps` does.",
		differs: "Commands that arrived before the limit was reached, and commands that start or end a " +
			"`WATCH`, wait until the script finishes."},
	{name: "quorate-script-steps", def: "1000000000",
		value: integer(1000000, maxInt64, func(s *Settings) *int64 { return &s.ScriptSteps }),
		doc: "The maximum number of steps that a script may execute, at least 1000000. A Lua " +
			"instruction counts as one step, and a command as about twenty. A script that exceeds the " +
			"limit fails at the same point on every replica. See " +
			"[how to choose a budget](run.md#scripts-that-run-too-long).\n" +
			"Lower the limit to stop runaway scripts sooner, or raise it for long-running scripts. " +
			"The value on the shard's primary applies, so use the same value on all nodes."},
	{name: "quorate-script-memory", def: "1gb",
		value: memory(16<<20, maxInt64, func(s *Settings) *int64 { return &s.ScriptMemory }),
		doc: "The total number of bytes that a script may allocate during one run, at least `16mb`. " +
			"Memory that the script no longer uses still counts. A script that exceeds the limit " +
			"fails at the same point on every replica. The free memory also limits " +
			"[what a script holds](lua.md#limits).\n" +
			"Raise the limit for scripts that process large values. The value on the shard's primary " +
			"applies, so use the same value on all nodes."},
	{name: "quorate-once-ttl", def: "600",
		value: integer(1, 30*24*3600, func(s *Settings) *int64 { return &s.OnceTTL }),
		doc: "How long the reply to a [`ONCE`](clients.md#safe-retries) command is kept, in seconds, from 1 " +
			"to 2592000 (30 days). A retry that arrives later runs the command again, so choose a " +
			"value longer than the time for which your clients retry."},
	{name: "quorate-once-memory", def: "256mb",
		value: memory(mb, maxInt64, func(s *Settings) *int64 { return &s.OnceMemory }),
		doc: "The maximum memory for stored `ONCE` replies, per user and shard, in bytes (at least " +
			"`1mb`). A small reply uses about 200 bytes, including its ID. When a user reaches the " +
			"limit, that user's new `ONCE` commands are rejected with `ONCEFULL` and are not " +
			"executed. If that happens, raise this limit or lower `quorate-once-ttl`."},
	{name: "latency-monitor-threshold", def: "0",
		value: integer(0, maxInt64, func(s *Settings) *int64 { return &s.LatencyMonitorThreshold }),
		doc: "The duration at which `LATENCY` records a command, a log write or a snapshot, in " +
			"milliseconds. 0 disables latency monitoring."},

	// Memory.
	{name: "maxmemory", def: "0", differs: "`used_memory` is an estimate that is identical on all replicas. " +
		"It excludes garbage and the cache of the Raft log. The `GOMEMLIMIT` " +
		"environment variable overrides when garbage is collected.\n" +
		"Keys are evicted when a log entry is built and before a read, so a pipeline may start " +
		"evicting up to about one entry's size early. Eviction follows `maxmemory-policy` across " +
		"all shards. In cluster mode or with several shards, a node keeps up to 1/128 of the limit free, and " +
		"up to 1/32 more for writes in progress. A value that moves to another shard, as with `RENAME`, briefly counts twice.",
		value: memory(0, maxInt64, func(s *Settings) *int64 { return &s.MaxMemory }),
		doc: "The maximum size of the data on a node, in bytes, as measured by `used_memory`. At the " +
			"limit, the node evicts keys or rejects writes, depending on `maxmemory-policy`. 0 means " +
			"no limit."},
	{name: "maxmemory-policy", def: "noeviction",
		value: enum(func(s *Settings) *string { return &s.MaxMemoryPolicy }, "volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl",
			"allkeys-lru", "allkeys-lfu", "allkeys-random", "noeviction"),
		doc: "Which keys to evict when `maxmemory` is reached: `volatile-lru`, `volatile-lfu`, " +
			"`volatile-random`, `volatile-ttl`, `allkeys-lru`, `allkeys-lfu`, `allkeys-random` or " +
			"`noeviction`."},
	{name: "min-replicas-to-write", aliases: []string{"min-slaves-to-write"}, def: "0",
		value: integer(0, maxInt, func(s *Settings) *int64 { return &s.MinReplicasToWrite }),
		doc: "The number of a shard's replicas that must be responding to the primary for writes to be " +
			"accepted. This check is in addition to the majority that stores every write. 0 disables " +
			"it.",
		differs: "The count includes the shard's replicas that have responded to the primary, which polls " +
			"them once per second, and servers that replicate from this node with `SYNC`."},
	{name: "min-replicas-max-lag", aliases: []string{"min-slaves-max-lag"}, def: "10",
		value: integer(0, maxInt, func(s *Settings) *int64 { return &s.MinReplicasMaxLag }),
		doc: "How recently a replica must have responded to count toward `min-replicas-to-write`, in " +
			"seconds. 0 disables the check.",
		differs: "One second is added to the value, because the primary polls once per second."},
	{name: "maxmemory-clients", def: "0",
		value: memoryOrPercent(func(s *Settings) *int64 { return &s.MaxMemoryClients }),
		doc: "The memory that all clients of a node may hold together, in bytes or as a percentage of " +
			"`maxmemory`, such as `5%`. 0 means no limit, and a limit below `128kb` counts as that. " +
			"Above the limit, the node disconnects the clients that hold the most, and counts them in " +
			"`evicted_clients`. Replicas and clients with `CLIENT NO-EVICT ON` are exempt.",
		differs: "A client that does not read its replies holds little memory, because its further " +
			"commands wait. A watched key or a subscription counts about 400 bytes. The memory of clients never counts toward `maxmemory`."},
	{name: "maxmemory-samples", def: "5",
		value: integer(1, maxInt, func(s *Settings) *int64 { return &s.MaxMemorySamples }),
		doc:   "The number of keys sampled to choose one for eviction."},
	{name: "maxmemory-eviction-tenacity", def: "10",
		value: integer(0, 100, func(s *Settings) *int64 { return &s.MaxMemoryTenacity }),
		doc: "How many keys may be evicted at a time, on a scale from 0 to 100. Each increment allows " +
			"100 more keys. In cluster mode or with several shards, values below 10 count as 10."},
	{name: "lfu-log-factor", def: "10",
		value: integer(0, maxInt, func(s *Settings) *int64 { return &s.LFULogFactor }),
		doc: "How slowly access counters grow under an LFU eviction policy. Higher values make them " +
			"grow more slowly."},
	{name: "lfu-decay-time", def: "1",
		value: integer(0, maxInt, func(s *Settings) *int64 { return &s.LFUDecayTime }),
		doc: "The time after which an LFU access counter is decremented, in minutes. 0 disables the " +
			"decay."},

	// Encodings of small values.
	{name: "hash-max-listpack-entries", aliases: []string{"hash-max-ziplist-entries"}, def: "512",
		value: integer(0, maxInt64, func(s *Settings) *int64 { return &s.HashMaxListpackEntries }),
		doc:   "The maximum number of fields in a hash that uses the compact encoding."},
	{name: "hash-max-listpack-value", aliases: []string{"hash-max-ziplist-value"}, def: "64",
		value: memory(0, maxInt64, func(s *Settings) *int64 { return &s.HashMaxListpackValue }),
		doc: "The maximum length, in bytes, of a field or value in a hash that uses the compact " +
			"encoding."},
	{name: "list-max-listpack-size", aliases: []string{"list-max-ziplist-size"}, def: "-2",
		value: integer(math.MinInt32, maxInt, func(s *Settings) *int64 { return &s.ListMaxListpackSize }),
		doc: "The size of one node of a list. A positive value is a number of elements. The values -1 " +
			"to -5 mean 4, 8, 16, 32 and 64 KB."},
	{name: "list-compress-depth", def: "0", flags: cosmetic,
		value: integer(0, maxInt, func(s *Settings) *int64 { return &s.ListCompressDepth }),
		doc:   "No effect: lists are never compressed, which affects only memory usage."},
	{name: "set-max-intset-entries", def: "512",
		value: integer(0, maxInt64, func(s *Settings) *int64 { return &s.SetMaxIntsetEntries }),
		doc:   "The maximum number of members in a set of integers that uses the compact encoding."},
	{name: "zset-max-listpack-entries", aliases: []string{"zset-max-ziplist-entries"}, def: "128",
		value: integer(0, maxInt64, func(s *Settings) *int64 { return &s.ZSetMaxListpackEntries }),
		doc:   "The maximum number of members in a sorted set that uses the compact encoding."},
	{name: "zset-max-listpack-value", aliases: []string{"zset-max-ziplist-value"}, def: "64",
		value: memory(0, maxInt64, func(s *Settings) *int64 { return &s.ZSetMaxListpackValue }),
		doc: "The maximum length, in bytes, of a member of a sorted set that uses the compact " +
			"encoding."},
	{name: "stream-node-max-bytes", def: "4096",
		value: memory(0, maxInt64, func(s *Settings) *int64 { return &s.StreamNodeMaxBytes }),
		doc: "The size, in bytes, at which a node of a stream accepts no more entries. 0 means no " +
			"limit."},
	{name: "stream-node-max-entries", def: "100",
		value: integer(0, maxInt64, func(s *Settings) *int64 { return &s.StreamNodeMaxEntries }),
		doc:   "The maximum number of entries in one node of a stream. 0 means no limit."},
	{name: "hll-sparse-max-bytes", def: "3000",
		value: memory(0, maxInt64, func(s *Settings) *int64 { return &s.HLLSparseMaxBytes }),
		doc:   "The maximum size, in bytes, of a HyperLogLog that uses the sparse encoding."},

	// Who may do what.
	{name: "enable-debug-command", def: "no", flags: immutable,
		value: enum(func(s *Settings) *string { return &s.EnableDebugCommand }, "no", "yes", "local"),
		doc: "Whether clients may run `DEBUG`: `no`, `yes`, or `local` for clients on a loopback " +
			"address or a Unix socket only."},
	{name: "enable-module-command", def: "no", flags: immutable,
		value: enum(func(s *Settings) *string { return &s.EnableModuleCommand }, "no", "yes", "local"),
		doc: "Whether clients may run `MODULE LOAD` and `MODULE UNLOAD`: `no`, `yes`, or `local` for " +
			"clients on a loopback address or a Unix socket only. Quorate cannot load modules, so this " +
			"changes only the error. `MODULE LIST` always works."},
	{name: "enable-protected-configs", def: "no", flags: immutable,
		value: enum(func(s *Settings) *string { return &s.EnableProtectedConfigs }, "no", "yes", "local"),
		doc: "Whether clients may change protected directives with `CONFIG SET`: `no`, `yes`, or " +
			"`local` for clients on a loopback address or a Unix socket only."},
}
