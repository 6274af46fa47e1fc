package config

import (
	"math"

	"github.com/quorate/quorate/internal/version"
)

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
	doc     string // what it is, unit, what zero means
	instead string // of one that is refused: why, and what does its work
	differs string // what is different from Redis 7.0.15, beyond doc, in Markdown for docs/configuration.md
}

const (
	maxInt   = math.MaxInt32
	maxInt64 = math.MaxInt64
	mb       = 1 << 20
	gb       = 1 << 30
)

// table lists the directives that the server acts on, in the order CONFIG GET
// shows them. inertTable (table_inert.go) lists the rest. To add a directive: a
// field in Settings, an entry here.
var table = []directive{
	// Where the server listens and what it writes.
	{name: "port", def: "6379", flags: needsHook,
		value: integer(0, 65535, func(s *Settings) *int64 { return &s.Port }),
		doc:   "TCP port for clients. 0: do not listen for clients."},
	{name: "bind", def: "* -::*", flags: multi | needsHook,
		value: list{func(s *Settings) *[]string { return &s.Bind }, checkBind},
		doc:   `Addresses to listen on, at most 16; "-" before one: it may be missing; * and ::* are all of IPv4 and IPv6. Empty: none.`},
	{name: "unixsocket", def: `""`, flags: immutable,
		value:   text(func(s *Settings) *string { return &s.UnixSocket }),
		doc:     "Path of a socket for clients of this machine. Empty: none.",
		differs: "A path that another server uses, or a file that is no socket, isn't replaced: the server doesn't start."},
	{name: "unixsocketperm", def: "0", flags: immutable,
		value: octal(func(s *Settings) *int64 { return &s.UnixSocketPerm }),
		doc:   "Permissions of unixsocket, octal. 0: as the process's umask gives them."},
	{name: "protected-mode", def: "yes",
		value: boolean(func(s *Settings) *bool { return &s.ProtectedMode }),
		doc:   "Refuse clients from other machines while no password is set."},
	{name: "tcp-backlog", def: "511", flags: immutable | cosmetic,
		value: integer(0, maxInt, func(s *Settings) *int64 { return &s.TCPBacklog }),
		doc:   "Pending connections. No effect: the Go runtime takes the system's net.core.somaxconn."},
	{name: "tcp-keepalive", def: "300",
		value: integer(0, maxInt, func(s *Settings) *int64 { return &s.TCPKeepAlive }),
		doc:   "Seconds between keepalive probes on client connections. 0: none."},
	{name: "timeout", def: "0",
		value: integer(0, maxInt, func(s *Settings) *int64 { return &s.Timeout }),
		doc:   "Seconds after which an idle client is closed. 0: never."},
	{name: "maxclients", def: "10000",
		value: integer(1, math.MaxUint32, func(s *Settings) *int64 { return &s.MaxClients }),
		doc:   "Most client connections at a time. The node needs a file descriptor for each, one for each of its copies, two for each other node, and 128 others: with fewer it lowers the number and logs that, and closes idle clients when they run short."},
	{name: "databases", def: "16", flags: immutable,
		value:   integer(1, maxInt, func(s *Settings) *int64 { return &s.Databases }),
		doc:     "Number of databases for SELECT, but in cluster mode.",
		differs: "There are 65535 at the most, whatever this says. Keys of databases that a lower number hides are kept, and are there again with the higher one. Of several nodes all should have the same."},
	{name: "cluster-databases", def: "1", flags: immutable,
		value:   integer(1, maxInt, func(s *Settings) *int64 { return &s.ClusterDatabases }),
		doc:     "Number of databases for SELECT in cluster mode.",
		differs: "As for `databases`."},
	{name: "requirepass", def: `""`, flags: alwaysApplied,
		value:   text(func(s *Settings) *string { return &s.RequirePass }),
		doc:     "Password of the default user. Empty: none.",
		differs: "`CONFIG SET` is an error while the default user is off: the password would let nobody in. `CONFIG GET` is an error, and `CONFIG GET *` leaves it out, when `ACL SETUSER` has given that user another way to log in."},
	{name: "user", flags: multi | lineOnly | checked, value: usersValue{},
		doc: "A user and rules, as for ACL SETUSER; one line for each. Not together with aclfile."},
	{name: "rename-command", flags: multi | lineOnly | checked, value: renamesValue{},
		doc:     "A command and its new name, \"\" for none; one line for each. Rules of ACL go on naming it as before.",
		differs: "`MONITOR`, `SLOWLOG` and append-only files have the command's own name: nodes may have other names for it."},
	{name: "aclfile", def: `""`, flags: immutable,
		value: text(func(s *Settings) *string { return &s.ACLFile }),
		doc:   "File of users, read at the start and by ACL LOAD, written by ACL SAVE. Empty: none."},
	{name: "acllog-max-len", def: "128",
		value: integer(0, maxInt64, func(s *Settings) *int64 { return &s.ACLLogMaxLen }),
		doc:   "Entries of ACL LOG."},
	{name: "acl-pubsub-default", def: "resetchannels",
		value: enum(func(s *Settings) *string { return &s.ACLPubSubDefault }, "allchannels", "resetchannels"),
		doc:   "Channels of new users: all or none."},
	{name: "dir", def: "./", flags: protected, value: directory{},
		doc:     "Directory of the RDB file and the data; it must exist. Relative paths of other directives start here. CONFIG SET moves all but the data: see quorate-data-dir.",
		differs: "`CONFIG SET` moves the RDB file and what else is relative. The log can't move while it is written, so the data stays. If you change the line by hand, without `quorate-data-dir`, the data stays behind."},
	{name: "logfile", def: `""`, flags: immutable,
		value: text(func(s *Settings) *string { return &s.LogFile }),
		doc:   "File to log to. Empty: standard output. An error that ends the server is on standard error, too."},
	{name: "syslog-enabled", def: "no", flags: immutable,
		value: boolean(func(s *Settings) *bool { return &s.SyslogEnabled }),
		doc:   "Log to syslog too."},
	{name: "syslog-ident", def: "redis", flags: immutable,
		value: text(func(s *Settings) *string { return &s.SyslogIdent }),
		doc:   "Name of the process in syslog."},
	{name: "syslog-facility", def: "local0", flags: immutable,
		value: enum(func(s *Settings) *string { return &s.SyslogFacility },
			"user", "local0", "local1", "local2", "local3", "local4", "local5", "local6", "local7"),
		doc: "Facility of the lines in syslog."},
	{name: "loglevel", def: "notice",
		value: enum(func(s *Settings) *string { return &s.LogLevel }, "debug", "verbose", "notice", "warning"),
		doc:   "Least severe level that is logged."},
	{name: "daemonize", def: "no", flags: immutable,
		value: boolean(func(s *Settings) *bool { return &s.Daemonize }),
		doc:   "Run in the background."},
	{name: "supervised", def: "no", flags: immutable,
		value: enum(func(s *Settings) *string { return &s.Supervised }, "upstart", "systemd", "auto", "no"),
		doc:   "Who is notified when the server is ready and when it stops: systemd through $NOTIFY_SOCKET, upstart by a SIGSTOP; auto: whoever has started it. It stays in the foreground then, whatever daemonize says."},
	{name: "pidfile", def: `""`, flags: immutable,
		value: text(func(s *Settings) *string { return &s.PidFile }),
		doc:   "File that holds the process id while the server runs. Empty: none."},

	// Cluster.
	{name: "cluster-enabled", def: "no", flags: immutable,
		value: boolean(func(s *Settings) *bool { return &s.ClusterEnabled }),
		doc:   "Cluster mode: hash slots and MOVED. `cluster-databases` says how many databases there are."},
	{name: "cluster-node-timeout", def: "15000",
		value: integer(0, maxInt64, func(s *Settings) *int64 { return &s.ClusterNodeTimeout }),
		doc:   "Milliseconds in which a node that is silent is replaced as a primary: a machine without power or network, not one that is busy. In plain mode down-after-milliseconds counts where Sentinels watch the nodes. A process that ends is replaced at once. Above the default elections take longer, from the next start on."},
	{name: "cluster-config-file", def: "nodes.conf", flags: immutable,
		value:   text(func(s *Settings) *string { return &s.ClusterConfigFile }),
		doc:     "File in dir with what CLUSTER NODES replies, for tools that read it. It is a copy that the node writes and never reads: the log of the slot map holds what counts.",
		differs: "Written a moment after a change. A node that finds it used by another one starts without, and logs that. One that another server has left is kept as `nodes.conf.found`."},
	{name: "cluster-require-full-coverage", def: "yes",
		value:   boolean(func(s *Settings) *bool { return &s.ClusterFullCoverage }),
		doc:     "Refuse all commands with keys while there is a slot that no node can serve. A cluster in which nobody has assigned or moved slots serves the others in any case.",
		differs: "Commands go on while a shard elects its primary: a slot counts as down when it belongs to nobody or its shard has lost its majority."},
	{name: "cluster-allow-reads-when-down", def: "no",
		value:   boolean(func(s *Settings) *bool { return &s.ClusterReadsWhenDown }),
		doc:     "Answer reads while cluster-require-full-coverage has writes refused. They see every acknowledged write, so that they need a majority of the slot's shard: a client that may see old data says so with READONLY.",
		differs: "Without a majority reads are refused whatever it says, but for those of `READONLY` connections."},
	{name: "cluster-allow-pubsubshard-when-down", def: "yes",
		value: boolean(func(s *Settings) *bool { return &s.ClusterShardPubSubWhenDown }),
		doc:   "Take SPUBLISH and SSUBSCRIBE while cluster-require-full-coverage has commands with keys refused."},

	{name: "cluster-allow-replica-migration", def: "yes",
		value: boolean(func(s *Settings) *bool { return &s.ClusterReplicaMigration }),
		doc:   "Move replicas from nodes with many to nodes with few. Which node decides that may change, so that all should say the same. With no, replicas still leave nodes that are drained or lost."},

	// Durability.
	{name: "appendfsync", def: "always", flags: needsHook | otherDefault,
		value:   enum(func(s *Settings) *string { return &s.AppendFsync }, "everysec", "always", "no"),
		doc:     "When the Raft log is synced. always: before a write is acknowledged. The others give up that promise for a power failure of a majority.",
		differs: "Redis's default is `everysec`. `CONFIG REWRITE` writes the line once `CONFIG SET` has named it. With `quorate-log-store boltdb` the log is always synced."},
	{name: "appendonly", def: "no", flags: needsHook,
		value:   boolean(func(s *Settings) *bool { return &s.AppendOnly }),
		doc:     "Keep a copy of the data as append-only files of Redis's kind in appenddirname. In cluster mode it has all shards that the node has. Every write is in the Raft log in any case.",
		differs: "The files are a copy, written beside the log: a crash can leave them up to a second behind. With a `dump.rdb` and no such files a new node begins with that, and not empty. See [Files](divergence.md#files)."},
	{name: "appendfilename", def: `"appendonly.aof"`, flags: immutable,
		value: namePart("appendfilename", "filename", func(s *Settings) *string { return &s.AppendFilename }),
		doc:   "What the names of the append-only files begin with."},
	{name: "appenddirname", def: `"appendonlydir"`, flags: immutable,
		value:   namePart("appenddirname", "dirname", func(s *Settings) *string { return &s.AppendDirName }),
		doc:     "Directory of the append-only files, in dir.",
		differs: "A Redis 6 file that is moved there is deleted when the first base is complete, unless its end was torn off. If there is a file of that name and no manifest, the server doesn't start. Each name in the manifest needs a line end."},
	{name: "auto-aof-rewrite-percentage", def: "100",
		value: integer(0, maxInt, func(s *Settings) *int64 { return &s.AOFRewritePercentage }),
		doc:   "By how much the append-only files may grow, compared with the last rewrite, before they are written anew. 0: never."},
	{name: "auto-aof-rewrite-min-size", def: "64mb",
		value: memory(0, maxInt64, func(s *Settings) *int64 { return &s.AOFRewriteMinSize }),
		doc:   "Size of the append-only files, bytes, below which they aren't written anew by themselves."},
	{name: "aof-load-truncated", def: "yes",
		value:   boolean(func(s *Settings) *bool { return &s.AOFLoadTruncated }),
		doc:     "Whether a node without data begins with append-only files whose last one ends in the middle of a command.",
		differs: "What is torn off at the end is left out and not cut off."},
	{name: "save", def: "3600 1 300 100 60 10000", flags: multi,
		value:   saveValue{},
		doc:     "Pairs of seconds and changes: the RDB file is written after so many of both, and at the end of the process. Empty: never by itself.",
		differs: "In a cluster the file also has the keys of which the node is a replica."},
	{name: "dbfilename", def: "dump.rdb", flags: protected,
		value:   fileName("dbfilename", func(s *Settings) *string { return &s.DBFilename }),
		doc:     "Name in dir of the RDB file that SAVE, BGSAVE, save points and the end of the process write. In cluster mode it has all shards that the node has. A node in plain mode begins with it as long as no client has written to it.",
		differs: "In a cluster, or when a client has written to the node, the file isn't loaded at a start. One that this node has neither written nor loaded is kept as `dump.rdb.found`. `.` and `..` are refused. What is written has another compression, an auxiliary field with the node's ID, and its keys by slot, so that databases alternate."},
	{name: "rdbcompression", def: "yes",
		value:   boolean(func(s *Settings) *bool { return &s.RDBCompression }),
		doc:     "Compress strings in the RDB file and in that of SYNC. Raft snapshots and DUMP always do.",
		differs: "Another compressor, which also tries short strings that Redis gives up."},
	{name: "rdbchecksum", def: "yes", flags: immutable,
		value: boolean(func(s *Settings) *bool { return &s.RDBChecksum }),
		doc:   "Put a checksum at the end of the RDB file and that of SYNC; without, it is zero. Raft snapshots always have one. One that is there is always checked."},
	{name: "stop-writes-on-bgsave-error", def: "yes",
		value:   boolean(func(s *Settings) *bool { return &s.StopWritesOnBgsaveError }),
		doc:     "Refuse writes with MISCONF while there are save points and the last RDB file that was written in the background has failed.",
		differs: "`MISCONF` is also the reply where disks are short of room, to writes that need memory and to scripts that may write. In a cluster a node that can't write its file says so for the shards whose primary it is."},

	// Limits on clients.
	{name: "proto-max-bulk-len", def: "512mb",
		value:   memory(mb, maxInt64, func(s *Settings) *int64 { return &s.ProtoMaxBulkLen }),
		doc:     "Largest single argument of a command, bytes.",
		differs: "A command or transaction has 128 MiB at most, whatever it says: it must fit into a frame between nodes."},
	{name: "client-query-buffer-limit", def: "1gb",
		value:   memory(mb, maxInt64, func(s *Settings) *int64 { return &s.ClientQueryBufferLimit }),
		doc:     "Bytes of unfinished input after which a client is closed.",
		differs: "Where the process's memory is limited (`ulimit -v`, a container) a request may take an eighth of what is left at the start. A client that sends more is disconnected, with a line in the log. Requests above 1 MiB share 1 GiB, and replies above 1 MiB 256 MiB; where memory is limited each share is at most a sixteenth of what was left. What doesn't fit waits."},
	{name: "client-output-buffer-limit", flags: multi,
		def:     "normal 0 0 0 replica 256mb 64mb 60 pubsub 32mb 8mb 60",
		value:   outputLimits{},
		doc:     "Per class: hard limit, soft limit (bytes), seconds above the soft one, after which a client that does not read is closed. 0: no limit.",
		differs: "A client that hasn't authenticated is closed when it leaves a reply unread for ten seconds. So is one that moves less than 256 KiB of a large request or reply in that time, if others wait for room."},
	{name: "repl-ping-replica-period", aliases: []string{"repl-ping-slave-period"}, def: "10",
		value: integer(1, maxInt, func(s *Settings) *int64 { return &s.ReplPingReplicaPeriod }),
		doc:   "Seconds between the PINGs in the stream of those that sent SYNC."},
	{name: "notify-keyspace-events", def: `""`,
		value:   events(func(s *Settings) *string { return &s.NotifyKeyspaceEvents }),
		doc:     "Classes of keyspace events that are published, and K and E for how. Empty: none.",
		differs: "`n` together with `A` survives `CONFIG REWRITE`. In a cluster events come from the primary of the key's shard."},
	{name: "tracking-table-max-keys", def: "1000000",
		value: integer(0, maxInt64, func(s *Settings) *int64 { return &s.TrackingTableMaxKeys }),
		doc:   "Keys remembered for CLIENT TRACKING; beyond them clients get messages to forget some. 0: no bound."},
	{name: "slowlog-log-slower-than", aliases: []string{"commandlog-execution-slower-than"}, def: "10000",
		value: integer(-1, maxInt64, func(s *Settings) *int64 { return &s.SlowlogLogSlowerThan }),
		doc:   "Microseconds from which a command enters the slow log. 0: every command, -1: none."},
	{name: "slowlog-max-len", aliases: []string{"commandlog-slow-execution-max-len"}, def: "128",
		value: integer(0, maxInt64, func(s *Settings) *int64 { return &s.SlowlogMaxLen }),
		doc:   "Entries the slow log keeps. 0: none."},
	{name: "commandlog-request-larger-than", def: "1048576",
		value: integer(-1, maxInt64, func(s *Settings) *int64 { return &s.LogRequestsFrom }),
		doc:   "Bytes of arguments from which a command enters the log of large requests: COMMANDLOG. 0: every command, -1: none."},
	{name: "commandlog-large-request-max-len", def: "128",
		value: integer(0, maxInt64, func(s *Settings) *int64 { return &s.LargeRequestsMaxLen }),
		doc:   "Entries that the log of large requests keeps. 0: none."},
	{name: "commandlog-reply-larger-than", def: "1048576",
		value: integer(-1, maxInt64, func(s *Settings) *int64 { return &s.LogRepliesFrom }),
		doc:   "Bytes of a reply from which a command enters the log of large replies: COMMANDLOG. 0: every command, -1: none."},
	{name: "commandlog-large-reply-max-len", def: "128",
		value: integer(0, maxInt64, func(s *Settings) *int64 { return &s.LargeRepliesMaxLen }),
		doc:   "Entries that the log of large replies keeps. 0: none."},
	{name: "lua-time-limit", aliases: []string{"busy-reply-threshold"}, def: "5000",
		value:   integer(0, maxInt64, func(s *Settings) *int64 { return &s.LuaTimeLimit }),
		doc:     "Milliseconds a script runs before other commands get BUSY. It ends by the number of its steps.",
		differs: "Commands that came before that time was over, and what begins or ends a `WATCH`, wait until the script ends."},
	{name: "quorate-script-steps", def: "1000000000",
		value: integer(1000000, maxInt64, func(s *Settings) *int64 { return &s.ScriptSteps }),
		doc:   "Steps after which a script fails, on all replicas at the same place: each instruction is one, a command some twenty. The default typically allows 3 to 30 seconds. The value of the shard's primary counts: set it alike on all nodes, and quorate-script-memory too."},
	{name: "quorate-script-memory", def: "1gb",
		value: memory(16<<20, maxInt64, func(s *Settings) *int64 { return &s.ScriptMemory }),
		doc:   "Bytes that a script may allocate while it runs, with what it has no more use for. Then it fails, on all replicas at the same place."},
	{name: "quorate-once-ttl", def: "600",
		value: integer(1, 30*24*3600, func(s *Settings) *int64 { return &s.OnceTTL }),
		doc:   "Seconds for which the reply to a `ONCE` is kept: a retry that comes later is a new command."},
	{name: "quorate-once-memory", def: "256mb",
		value: memory(mb, maxInt64, func(s *Settings) *int64 { return &s.OnceMemory }),
		doc:   "Bytes that these replies to one user may take in each shard, with their IDs some 200 for a small one. Then new ones of that user are refused, and nothing is executed."},
	{name: "latency-monitor-threshold", def: "0",
		value: integer(0, maxInt64, func(s *Settings) *int64 { return &s.LatencyMonitorThreshold }),
		doc:   "Milliseconds from which LATENCY records what a command, a write to the log or a snapshot took. 0: off."},

	// Memory.
	{name: "maxmemory", def: "0", differs: "`used_memory` is an estimate that replicas agree on (within 20% of the heap in tests); garbage and the log's cache come besides. Room is made when an entry is built, and before a read: a pipeline may evict up to about an entry's size earlier. The keys that maxmemory-policy would evict first go first, whichever shard has them; with several shards a 128th of the limit is kept free. GOMEMLIMIT in the environment overrides when garbage is collected.",
		value: memory(0, maxInt64, func(s *Settings) *int64 { return &s.MaxMemory }),
		doc:   "Bytes that the data on a node may take, by used_memory: then keys are evicted or writes refused. 0: no limit."},
	{name: "maxmemory-policy", def: "noeviction",
		value: enum(func(s *Settings) *string { return &s.MaxMemoryPolicy }, "volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl",
			"allkeys-lru", "allkeys-lfu", "allkeys-random", "noeviction"),
		doc: "What is evicted when maxmemory is reached."},
	{name: "min-replicas-to-write", aliases: []string{"min-slaves-to-write"}, def: "0",
		value:   integer(0, maxInt, func(s *Settings) *int64 { return &s.MinReplicasToWrite }),
		doc:     "Replicas of a shard that must answer its primary for writes to be taken, beyond the majority that has each of them anyway.",
		differs: "Counts the shard's replicas that have answered its primary, which asks once a second, and servers that follow this node by `SYNC`."},
	{name: "min-replicas-max-lag", aliases: []string{"min-slaves-max-lag"}, def: "10",
		value:   integer(0, maxInt, func(s *Settings) *int64 { return &s.MinReplicasMaxLag }),
		doc:     "Seconds within which a replica must have answered for min-replicas-to-write. 0 turns that off.",
		differs: "The primary asks once a second, so a second is added."},
	{name: "maxmemory-samples", def: "5",
		value: integer(1, maxInt, func(s *Settings) *int64 { return &s.MaxMemorySamples }),
		doc:   "Keys looked at for one to evict."},
	{name: "maxmemory-eviction-tenacity", def: "10",
		value: integer(0, 100, func(s *Settings) *int64 { return &s.MaxMemoryTenacity }),
		doc:   "How much is evicted at once: a hundred keys for each step."},
	{name: "lfu-log-factor", def: "10",
		value: integer(0, maxInt, func(s *Settings) *int64 { return &s.LFULogFactor }),
		doc:   "How slowly counters of accesses grow under an LFU policy."},
	{name: "lfu-decay-time", def: "1",
		value: integer(0, maxInt, func(s *Settings) *int64 { return &s.LFUDecayTime }),
		doc:   "Minutes after which a counter of accesses loses one. 0: never."},

	// Encodings of small values.
	{name: "hash-max-listpack-entries", aliases: []string{"hash-max-ziplist-entries"}, def: "512",
		value: integer(0, maxInt64, func(s *Settings) *int64 { return &s.HashMaxListpackEntries }),
		doc:   "Most fields of a compact hash."},
	{name: "hash-max-listpack-value", aliases: []string{"hash-max-ziplist-value"}, def: "64",
		value: memory(0, maxInt64, func(s *Settings) *int64 { return &s.HashMaxListpackValue }),
		doc:   "Longest field or value of a compact hash, bytes."},
	{name: "list-max-listpack-size", aliases: []string{"list-max-ziplist-size"}, def: "-2",
		value: integer(math.MinInt32, maxInt, func(s *Settings) *int64 { return &s.ListMaxListpackSize }),
		doc:   "Size of one piece of a list: elements, or -1 to -5 for 4, 8, 16, 32, 64 kb."},
	{name: "list-compress-depth", def: "0", flags: cosmetic,
		value: integer(0, maxInt, func(s *Settings) *int64 { return &s.ListCompressDepth }),
		doc:   "Pieces at each end of a list left uncompressed. No effect: lists are not compressed, only memory use differs."},
	{name: "set-max-intset-entries", def: "512",
		value: integer(0, maxInt64, func(s *Settings) *int64 { return &s.SetMaxIntsetEntries }),
		doc:   "Most members of a set of integers in compact form."},
	{name: "zset-max-listpack-entries", aliases: []string{"zset-max-ziplist-entries"}, def: "128",
		value: integer(0, maxInt64, func(s *Settings) *int64 { return &s.ZSetMaxListpackEntries }),
		doc:   "Most members of a compact sorted set."},
	{name: "zset-max-listpack-value", aliases: []string{"zset-max-ziplist-value"}, def: "64",
		value: memory(0, maxInt64, func(s *Settings) *int64 { return &s.ZSetMaxListpackValue }),
		doc:   "Longest member of a compact sorted set, bytes."},
	{name: "stream-node-max-bytes", def: "4096",
		value: memory(0, maxInt64, func(s *Settings) *int64 { return &s.StreamNodeMaxBytes }),
		doc:   "Bytes from which a node of a stream takes no further entry. 0: no limit."},
	{name: "stream-node-max-entries", def: "100",
		value: integer(0, maxInt64, func(s *Settings) *int64 { return &s.StreamNodeMaxEntries }),
		doc:   "Most entries of a node of a stream. 0: no limit."},
	{name: "hll-sparse-max-bytes", def: "3000",
		value: memory(0, maxInt64, func(s *Settings) *int64 { return &s.HLLSparseMaxBytes }),
		doc:   "Longest HyperLogLog in sparse form, bytes."},

	// Who may do what.
	{name: "enable-debug-command", def: "no", flags: immutable,
		value: enum(func(s *Settings) *string { return &s.EnableDebugCommand }, "no", "yes", "local"),
		doc:   "Who may use DEBUG; local: clients on a loopback address."},
	{name: "enable-module-command", def: "no", flags: immutable,
		value: enum(func(s *Settings) *string { return &s.EnableModuleCommand }, "no", "yes", "local"),
		doc:   "Who may use MODULE."},
	{name: "enable-protected-configs", def: "no", flags: immutable,
		value: enum(func(s *Settings) *string { return &s.EnableProtectedConfigs }, "no", "yes", "local"),
		doc:   "Who may change protected directives with CONFIG SET."},

	// Quorate's own.
	{name: "quorate-data-dir", def: `""`, flags: immutable,
		value: text(func(s *Settings) *string { return &s.DataDir }),
		doc:   "Directory of the Raft log and its snapshots. Empty: quorate-data in dir. It stays where it is when CONFIG SET moves dir; CONFIG REWRITE writes it down then. Of two servers with one dir and different ports the second has its data in quorate-data-PORT, and its append-only files in appendonly-PORT.aof; dbfilename is of whose save was the last. If its port changes rename that directory, or name it here."},
	{name: "quorate-initial-nodes", def: `""`, flags: immutable | multi,
		value: list{func(s *Settings) *[]string { return &s.InitialNodes }, checkNodes},
		doc:   "Client addresses (host:port) of all nodes that form a new cluster together, the same list on each. Empty: none, the node starts alone. Read only while the data directory is empty."},
	{name: "quorate-initial-groups", def: "0", flags: immutable,
		value: integer(0, 16384, func(s *Settings) *int64 { return &s.InitialGroups }),
		doc:   "Number of shards that a new cluster divides the slots among. 0: one for each node, so that each is the primary of one. Each costs some CPU when idle. In plain mode 0 is one. `quorate cluster shards` changes the number."},
	{name: "quorate-peer-port", def: "0", flags: immutable,
		value: integer(0, 65535, func(s *Settings) *int64 { return &s.PeerPort }),
		doc:   "TCP port for links between nodes. 0: the client port plus 10000."},
	{name: "quorate-metrics-port", def: "-1", flags: immutable,
		value: integer(-1, 65535, func(s *Settings) *int64 { return &s.MetricsPort }),
		doc:   "TCP port of the pages for machines: /metrics for Prometheus, and /health. 0: off. -1: the client port plus 20000, off when that is above 65535."},
	{name: "quorate-operator-socket", def: `""`, flags: immutable,
		value: text(func(s *Settings) *string { return &s.OperatorSocket }),
		doc: "Path of a socket for the operator of this machine; its file has the permissions 0600. Who connects there needs no password and may run every command, " +
			"whatever becomes of the users: `ACL WHOAMI` says `(operator)`, a name that no user can have. `AUTH` makes the connection a user's, `RESET` the operator's again. " +
			"Eight such connections don't count for maxclients, and `CLIENT PAUSE` holds up only their writes. Clients can't end them, and don't see them or their commands, neither in `CLIENT LIST` nor in `MONITOR`, `SLOWLOG` and `COMMANDLOG`. Empty: none."},
	{name: "quorate-await-operator", def: "0", flags: immutable,
		value: integer(0, 3600, func(s *Settings) *int64 { return &s.AwaitOperator }),
		doc: "How many seconds a server that starts waits at the most until its operator has said at quorate-operator-socket, by `CLIENT OPERATOR-READY`, that its users are as they should be: some may have lost their rights while the machine was away. " +
			"Clients that connect meanwhile get their first answer then. 0: it doesn't wait. A new server, which has no users yet, never does."},
	{name: "quorate-when-removed", def: "join",
		value: enum(func(s *Settings) *string { return &s.WhenRemoved }, "join", "exit"),
		doc: "What a node does that was removed from the others. join: one of several in plain mode that was away meanwhile joins them anew, with a copy of their data; " +
			"others go on without serving anybody (removed in INFO quorate). exit: its process ends with status 69, and does so again at each start with the same data."},
	{name: "quorate-snapshot-log-bytes", def: "64mb", flags: immutable,
		value: memory(mb, maxInt64, func(s *Settings) *int64 { return &s.SnapshotLogSize }),
		doc:   "Bytes of log after which a shard's next snapshot is taken, or as many as the last snapshot has if these are more. Up to four times as many where a snapshot would soon follow the last. High values make restarts slow, low ones write the data often."},
	{name: "quorate-log-store", def: "shared", flags: immutable,
		value: enum(func(s *Settings) *string { return &s.LogStore }, "shared", "boltdb"),
		doc:   "How the Raft log is stored. shared: one log for all shards of the node; boltdb: one file for each, always synced. A node keeps the kind it began with; \"quorate log migrate\" moves it."},
	{name: "quorate-rdb-format", def: "oldest",
		value: enum(func(s *Settings) *string { return &s.RDBFormat }, "oldest", "redis-7.0", "redis-7.4", "valkey-9.0"),
		doc: "Who is to read the RDB file, backups, append-only files and payloads of DUMP: the named server and later ones of its kind. It matters only for hashes with fields that expire, as Redis and Valkey " +
			"don't read each other's, and older servers know none. oldest: redis-server 7.0 as long as there is no such field, then Valkey 9.0; redis-7.0: the fields are there and stay for ever. In both cases the log names a key. " +
			"Replicas get what they can read if they say which server they are: Valkey 8 and Redis 8 do. Others are refused while there is such a field, unless redis-7.4 or valkey-9.0 is set. Set it on every node."},
	{name: "quorate-cross-slot", def: "no",
		value: enum(func(s *Settings) *string { return &s.CrossSlot }, "no", "same-group", "yes"),
		doc:   "What a cluster does with commands and transactions whose keys lie in several slots. no: -CROSSSLOT, as in Redis Cluster; same-group: it runs them while one shard has these slots. Slots that move apart end that, so it is for slots that are kept together; yes: it runs them wherever the slots are, as one moment. Clients with CLIENT TRACKING get -CROSSSLOT for keys of several shards. Set it on every node."},
	{name: "quorate-pipeline-order", def: "key",
		value: enum(func(s *Settings) *string { return &s.PipelineOrder }, "key", "strict"),
		doc:   "Which commands of a pipeline take effect in the order in which they were sent, on a plain server with several shards. key: those on the same key, while different shards run their commands in parallel; strict: all of them, as in Redis, at a [cost in throughput](clients.md#pipelines)."},
	{name: "quorate-slow-disk", def: "5",
		value: integer(0, 3600000, func(s *Settings) *int64 { return &s.SlowDisk }),
		doc:   "Milliseconds for a write of the log from which on a primary hands over to a replica whose disk takes a quarter of its time or less, after two seconds of that. 0: never."},
	{name: "quorate-witness", def: "no",
		value: boolean(func(s *Settings) *bool { return &s.Witness }),
		doc:   "Has this node vote and keep log and snapshot on its disk, without the data in memory. The primary runs its clients' commands. For a plain server with one shard, of which two other nodes have the data: else the log says why it keeps them. With no it loads them from its own files, while it goes on voting."},
	{name: "quorate-replica-reads", def: "stale",
		value: enum(func(s *Settings) *string { return &s.ReplicaReads }, "stale", "linearizable"),
		doc:   "What clients of a cluster read from replicas after READONLY. stale: what the replica has, as in Redis; linearizable: all that was acknowledged before, for which the replica asks the primary how far it is, one question for all that wait."},
	{name: "quorate-read-lease", def: "0",
		value: integer(0, 10000, func(s *Settings) *int64 { return &s.ReadLease }),
		doc:   "Milliseconds for which a primary answers reads alone after a majority has agreed. 0: it asks for each read, or once for those that wait. A lease makes reads as quick as on one server and trusts the machines' clocks to run evenly: one that is suspended together with its clock may answer with old data. A primary whose process dies is replaced when its lease is over."},
	{name: "quorate-gather-max-us", def: "5000", flags: immutable,
		value: integer(0, 1_000_000, func(s *Settings) *int64 { return &s.GatherMax }),
		doc:   "Microseconds a log entry waits at most for the clients of the last one. It never waits longer than twice what that one took, or four times where most clients read and processors are short. 0: does not wait."},
	{name: "quorate-max-entry-bytes", def: "1mb", flags: immutable,
		value: memory(4096, 64*mb, func(s *Settings) *int64 { return &s.MaxEntrySize }),
		doc:   "Bytes after which a log entry takes no further command. One command may be larger."},
	{name: "quorate-disk-watchdog-ms", def: "10000", flags: immutable,
		value: integer(0, maxInt, func(s *Settings) *int64 { return &s.DiskWatchdog }),
		doc:   "Milliseconds after which a hanging disk sync ends the process, so that another node takes over. 0: never; a primary with a hung disk then stays one for ever."},
	{name: "quorate-min-free-bytes", def: "64mb",
		value: memory(0, maxInt64, func(s *Settings) *int64 { return &s.MinFreeSize }),
		doc:   "Free bytes on the disk of dir below which the node counts as full: it is primary of nothing while others have room, and takes no writes that may need memory. Those are refused before, too, when the log would take the room of the next snapshot: only a snapshot makes the log shorter (disk_log_room in INFO quorate is what is left). 0: no reserve."},
	{name: "quorate-replace-after", def: "600",
		value: integer(0, maxInt, func(s *Settings) *int64 { return &s.ReplaceAfter }),
		doc:   "Seconds after which other nodes of a cluster get the copies of one that doesn't answer, if there are enough. Low values copy the data when a machine only restarts, high ones leave shards with fewer copies. 0: only when somebody asks for it."},
	{name: "quorate-spread-leaders-after", def: "300",
		value: integer(0, maxInt, func(s *Settings) *int64 { return &s.SpreadAfter }),
		doc:   "Seconds after which a node that failed or was restarted is primary again where it was before, of one shard after the other. Until then the nodes that took over stay. A replica that took the place of its primary keeps it. 0: the node gets all back at once."},
	{name: "quorate-compare-every", def: "3600",
		value: integer(0, maxInt, func(s *Settings) *int64 { return &s.CompareEvery }),
		doc:   "Seconds after which the primary of a shard has all copies compared. One that differs from the majority gets its data from the others. Each node reads all of its data for it, in its spare time. 0: never."},
	{name: "quorate-cluster-settings", def: `""`, flags: immutable | multi, value: everywhereNames{},
		doc: "Only to be read: the directives that CONFIG SET changes on all nodes of a cluster, as it does those of LDAP and of the archive, and quorate-slow-disk. The others it changes on the node that gets the command."},
	{name: "quorate-redis-version", def: version.Redis, flags: immutable,
		value: enum(func(s *Settings) *string { return &s.RedisVersion }, version.Redis, "7.0.15"),
		doc:   "Version of Redis that the server says it is, in INFO, HELLO and LOLWUT: clients choose by it what they send. 7.0.15 is for programs that want no other; the commands are the same."},
	{name: "quorate-feature-level", def: "0",
		value: integer(0, maxInt, func(s *Settings) *int64 { return &s.FeatureLevel }),
		doc:   "Highest feature level that may come into force (UPGRADING.md): until it rises nodes can go back to the release before. 0: the newest that all nodes know, by itself. It never falls."},
}
