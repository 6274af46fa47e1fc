package config

import "github.com/quorate/quorate/internal/version"

// ownTable lists the general directives that Quorate has and Redis does not.
var ownTable = []directive{
	{name: "quorate-data-dir", def: `""`, flags: immutable,
		value: text(func(s *Settings) *string { return &s.DataDir }),
		doc: "The data directory, which holds the Raft log and its snapshots. If empty, it is " +
			"`quorate-data` in `dir`. Set it to keep the data somewhere else, such as on a dedicated " +
			"disk.\n" +
			"`CONFIG SET dir` does not move the data directory. After such a change, `CONFIG REWRITE` " +
			"records its location in this directive.\n" +
			"If two servers with different ports share one `dir`, the second uses `quorate-data-PORT` " +
			"for its data and `appendonly-PORT.aof` for its append-only files. They share " +
			"`dbfilename`, so the RDB file belongs to whichever server saved last. If you change the " +
			"second server's port, rename its data directory or set this directive to it."},
	{name: "quorate-initial-nodes", def: `""`, flags: immutable | multi,
		value: list{func(s *Settings) *[]string { return &s.InitialNodes }, checkNodes},
		doc: "The client addresses (`host:port`, separated by spaces) of all nodes that together form " +
			"a new server or cluster. Use the same list on every node. If empty, the node starts " +
			"alone. Once a node is a member, the list no longer determines the membership, but " +
			"the node still uses it to find the others after their addresses change."},
	{name: "quorate-initial-groups", def: "0", flags: immutable,
		value: integer(0, 16384, func(s *Settings) *int64 { return &s.InitialGroups }),
		doc: "The number of shards among which a new server or cluster divides its slots, up to 16384. " +
			"In cluster mode, 0 means one shard per node, so that every node is the primary of one " +
			"shard. In plain mode, 0 means one shard, and so does a number above the " +
			"[limit](run.md#limits-on-the-number-of-shards), which the server logs as an error.\n" +
			"A server with `replicaof` creates these shards only after `REPLICAOF NO ONE`. If it joins a " +
			"Quorate server, it gets the shards of that server.\n" +
			"Each shard uses some CPU even when idle. To change the number later, run `quorate " +
			"cluster shards`."},
	{name: "quorate-peer-port", def: "0", flags: immutable,
		value: integer(0, 65535, func(s *Settings) *int64 { return &s.PeerPort }),
		doc: "The TCP port for connections between nodes. 0 means `cluster-port` if that is set, and " +
			"otherwise the client port plus 10000. Set it if that port is in use or would exceed " +
			"65535. The difference between this port and the client port must be the same on all " +
			"nodes in `quorate-initial-nodes`."},
	{name: "quorate-metrics-port", def: "-1", flags: immutable,
		value: integer(-1, 65535, func(s *Settings) *int64 { return &s.MetricsPort }),
		doc: "The TCP port of the HTTP endpoints `/metrics` (for Prometheus), `/health` and `/ready`. " +
			"In plain mode with several nodes, it is also the node's Sentinel port. 0 disables the " +
			"port. -1 means the client port plus 20000, or disabled if that would exceed " +
			"65535."},
	{name: "quorate-operator-socket", def: `""`, flags: immutable,
		value: text(func(s *Settings) *string { return &s.OperatorSocket }),
		doc: "The path of a Unix socket for the operator: the person or program that administers this " +
			"machine. If empty, there is no such socket. Set it if you need administrative access " +
			"that does not depend on the ACL users.\n" +
			"The socket file has mode 0600. A connection to it needs no password and may run every " +
			"command. `ACL WHOAMI` returns `(operator)`, which is not a valid user name. `AUTH` " +
			"switches the connection to an ACL user, and `RESET` switches it back.\n" +
			"Up to eight operator connections are exempt from `maxclients`, and `CLIENT PAUSE` delays " +
			"only their writes. Other clients cannot close these connections, and do not see them or " +
			"their commands in `CLIENT LIST`, `MONITOR`, `SLOWLOG` or `COMMANDLOG`."},
	{name: "quorate-await-operator", def: "0", flags: immutable,
		value: integer(0, 3600, func(s *Settings) *int64 { return &s.AwaitOperator }),
		doc: "The maximum time that a starting server waits for `CLIENT OPERATOR-READY` on " +
			"`quorate-operator-socket` before it serves clients, in seconds, up to 3600. Clients can " +
			"connect in the meantime, but get no reply until the wait ends. 0 disables the wait. A " +
			"new server has no users yet and never waits.\n" +
			"Set it if a program manages the ACL users. The wait lets that program revoke permissions " +
			"that were withdrawn while the machine was down."},
	{name: "quorate-when-removed", def: "join",
		value: enum(func(s *Settings) *string { return &s.WhenRemoved }, "join", "exit"),
		doc: "What a node does after it has been removed from its server or cluster.\n" +
			"`join`: a node in plain mode that was offline when it was removed joins again and " +
			"receives a fresh copy of the data. Any other removed node keeps running but serves no " +
			"clients, and reports `removed` in `INFO quorate`.\n" +
			"`exit`: the process exits with status 69, and does so again whenever it is started with " +
			"the same data. Use this if a supervisor needs to detect the removal."},
	{name: "quorate-snapshot-log-bytes", def: "64mb", flags: immutable,
		value: memory(mb, maxInt64, func(s *Settings) *int64 { return &s.SnapshotLogSize }),
		doc: "How many bytes a shard's Raft log grows before the next snapshot is taken, at least " +
			"`1mb`. If the last snapshot is larger than this value, its size is the threshold " +
			"instead. If snapshots would follow each other closely, the log may grow to four times " +
			"this value. It grows further while a large snapshot waits for those of other nodes.\n" +
			"Higher values make restarts slower. Lower values write the data to disk more often."},
	{name: "quorate-log-store", def: "shared", flags: immutable,
		value: enum(func(s *Settings) *string { return &s.LogStore }, "shared", "boltdb"),
		doc: "The storage format of the Raft log.\n" +
			"`shared`: all shards on the node share one log.\n" +
			"`boltdb`: each shard has its own file, which is always synced.\n" +
			"A node keeps the format with which it was created. To convert it, run `quorate log " +
			"migrate`."},
	{name: "quorate-rdb-format", def: "oldest",
		value: enum(func(s *Settings) *string { return &s.RDBFormat }, "oldest", "redis-7.0", "redis-7.4", "valkey-9.0"),
		doc: "The server that must be able to read the RDB file, backups, append-only files and `DUMP` " +
			"payloads. Later versions of the same product can read them too. Use the same value on " +
			"all nodes.\n" +
			"The setting matters only if a hash has fields with an expiry. Redis and Valkey store " +
			"such fields in incompatible formats, and older versions do not support them.\n" +
			"`oldest`: use the format of Redis 7.0 while no field has an expiry, and otherwise that " +
			"of Valkey 9.0.\n" +
			"`redis-7.0`: always use the format of Redis 7.0. The fields are written without their " +
			"expiry, so they never expire on the server that reads them. `DUMP` is an exception: " +
			"it keeps the expiry, in the format of Valkey 9.0.\n" +
			"`redis-7.4` or `valkey-9.0`: write the expiry in the format of that server. `DUMP` in " +
			"a script always uses that of Valkey 9.0.\n" +
			"With `oldest` and `redis-7.0`, the server log names an affected key.\n" +
			"A replica that runs Redis 8, Valkey 9 or a later version gets a format that it can " +
			"read. While any field has an expiry, a replica that runs Valkey 8 is rejected. So is " +
			"one that runs Redis before 8, unless you set `redis-7.4` or `valkey-9.0`."},
	{name: "quorate-replica-modules", def: "none",
		value: enumSet(func(s *Settings) *string { return &s.ReplicaModules }, "rejson", "bf", "timeseries"),
		doc: "The modules that every Redis or Valkey replica of this node has: `none`, or any of " +
			"`rejson`, `bf` and `timeseries`, separated by commas. A change applies from a replica's " +
			"next synchronization.\n" +
			"Such replicas are refused while any value exists whose module is not listed. If you list " +
			"a module that a replica lacks, the replica loses its data. `bf` is ignored for Valkey " +
			"8 and later, whose module uses another encoding."},
	{name: "quorate-skip-unsupported", def: "no",
		value: boolean(func(s *Settings) *bool { return &s.SkipUnsupported }),
		doc: "Whether an import may omit data that Quorate does not support, such as the keys of an " +
			"unknown module. It applies to `REPLICAOF`, and to the files that a new server loads at " +
			"startup.\n" +
			"`no`: the import fails before it changes anything, and lists that data.\n" +
			"`yes`: the import loads everything else, and logs the list as a warning."},
	{name: "quorate-cross-slot", def: "no",
		value: enum(func(s *Settings) *string { return &s.CrossSlot }, "no", "same-group", "yes"),
		doc: "How cluster mode handles a command or transaction whose keys are in different slots. Use " +
			"the same value on all nodes.\n" +
			"`no`: reject it with `CROSSSLOT`, as Redis Cluster does.\n" +
			"`same-group`: run it if all of its slots belong to one shard. It is rejected again once " +
			"the slots move to different shards, so use this only for slots that you keep together.\n" +
			"`yes`: run it atomically, even across shards. Clients that use `CLIENT TRACKING` still " +
			"get `CROSSSLOT` for keys in different shards."},
	{name: "quorate-pipeline-order", def: "key",
		value: enum(func(s *Settings) *string { return &s.PipelineOrder }, "key", "strict"),
		doc: "Which commands of a pipeline take effect in the order in which they were sent. It " +
			"applies in plain mode with several shards.\n" +
			"`key`: commands on the same key stay in order, and different shards run their commands " +
			"in parallel.\n" +
			"`strict`: all commands stay in order, as in Redis, at a [cost in " +
			"throughput](clients.md#pipelines). Use this if your application relies on the order of " +
			"pipelined commands on different keys."},
	{name: "quorate-slow-disk", def: "5",
		value: integer(0, 3600000, func(s *Settings) *int64 { return &s.SlowDisk }),
		doc: "The duration of a log write at which a primary considers its disk slow, in milliseconds, " +
			"up to 3600000. If its disk stays slow for two seconds, and a replica's disk needs at " +
			"most a quarter of the time, the primary hands its role to that replica. 0 disables this " +
			"handover. Raise the value if the primary should stay in place despite a slower disk."},
	{name: "quorate-witness", def: "no",
		value: boolean(func(s *Settings) *bool { return &s.Witness }),
		doc: "Whether this node is a witness (`yes` or `no`). A witness votes and stores the Raft log " +
			"and snapshots on disk, but does not keep the data in memory. It forwards its clients' " +
			"commands to the primary. Use a witness to get a third vote without a third copy of the " +
			"data in memory. To shorten its log, it downloads snapshots from the other nodes, which can " +
			"double its traffic. A download pauses while the witness is behind.\n" +
			"The setting applies in plain mode with one shard, when two other nodes hold the data. " +
			"Otherwise the node keeps the data in memory and logs the reason. If you change it back " +
			"to `no`, the node loads the data from its own files and continues to vote while it does."},
	{name: "quorate-send-moving", def: "no",
		value: boolean(func(s *Settings) *bool { return &s.SendMoving }),
		doc: "Whether a node of a plain server that shuts down sends `MOVING`, with the address of another " +
			"node, to the clients that have enabled `CLIENT MAINT_NOTIFICATIONS`. Several libraries do " +
			"that by default.\n" +
			"Turn it on only if your clients can reach every node at its announced address, and your " +
			"libraries [handle the message well](clients.md#libraries). Some use the new address " +
			"permanently, and so bypass a load balancer."},
	{name: "quorate-replica-reads", def: "stale",
		value: enum(func(s *Settings) *string { return &s.ReplicaReads }, "stale", "linearizable"),
		doc: "The consistency of reads from a replica after `READONLY`, in cluster mode.\n" +
			"`stale`: the replica returns the data that it has, which may lack recent writes, as in " +
			"Redis.\n" +
			"`linearizable`: the read sees every write that was acknowledged before it. The replica " +
			"first asks the primary for its position in the log, with one request for all waiting " +
			"reads. Use this to spread reads over replicas without returning stale data."},
	{name: "quorate-read-lease", def: "0",
		value: integer(0, 10000, func(s *Settings) *int64 { return &s.ReadLease }),
		doc: "The duration of the primary's read lease, in milliseconds, up to 10000. After a majority " +
			"has confirmed the primary, it serves reads for this long without contacting other " +
			"replicas. With 0, there is no lease: the primary confirms its role for every read, or " +
			"once for all reads that are waiting.\n" +
			"A lease makes reads as fast as on a single server, but it assumes that the machines' " +
			"clocks run at the same rate. A primary that is suspended together with its clock may " +
			"return stale data. If a primary's process dies, it is replaced only after its lease has " +
			"expired."},
	{name: "quorate-gather-max-us", def: "5000", flags: immutable,
		value: integer(0, 1_000_000, func(s *Settings) *int64 { return &s.GatherMax }),
		doc: "The maximum time that the primary delays a log entry so that the clients of the previous " +
			"entry can add their next commands, in microseconds, up to 1000000. This batches more " +
			"writes into each entry. 0 disables the delay.\n" +
			"The delay never exceeds twice the time that the previous entry took, or four times that " +
			"time if that entry was fast and had many clients, or if most clients are reading and CPU " +
			"is scarce."},
	{name: "quorate-max-entry-bytes", def: "1mb", flags: immutable,
		value: memory(4096, 64*mb, func(s *Settings) *int64 { return &s.MaxEntrySize }),
		doc: "The size at which no more commands are added to a Raft log entry, in bytes, from `4kb` " +
			"to `64mb`. This limits batching only: a single command may be larger."},
	{name: "quorate-disk-watchdog-ms", def: "10000", flags: immutable,
		value: integer(0, maxInt, func(s *Settings) *int64 { return &s.DiskWatchdog }),
		doc: "How long a disk sync may hang before the process exits, in milliseconds. Raise it if " +
			"healthy disks can stall for longer than this. 0 disables the watchdog. From feature level 8, " +
			"a primary with a hung disk [resigns](failover.md) regardless of this directive."},
	{name: "quorate-memory-limit", def: "0",
		value: memory(0, maxInt64, func(s *Settings) *int64 { return &s.MemoryLimit }),
		doc: "A [memory limit](install.md#memory) for the whole process, in bytes. The lowest of this, the " +
			"container's limit and the machine's memory applies, and 0 leaves only the others. Use it if " +
			"several servers share a machine. A limit below `128mb` counts as that."},
	{name: "quorate-min-free-bytes", def: "64mb",
		value: memory(0, maxInt64, func(s *Settings) *int64 { return &s.MinFreeSize }),
		doc: "The free space to reserve on the data directory's disk, in bytes. 0 reserves nothing. " +
			"Below this amount, the node considers its disk full: it gives up its primary roles if " +
			"other nodes have free space, and it rejects writes that may need memory.\n" +
			"Such writes are rejected earlier if the Raft log would use the space needed for the next " +
			"snapshot, because only a snapshot can shorten the log. `disk_log_room` in `INFO quorate` " +
			"shows how much the log may still grow."},
	{name: "quorate-replace-after", def: "600",
		value: integer(0, maxInt, func(s *Settings) *int64 { return &s.ReplaceAfter }),
		doc: "How long a node of a cluster may be unreachable before its replicas are recreated on " +
			"other nodes, in seconds. This requires enough other nodes. With 0, replicas are replaced " +
			"only on request.\n" +
			"With a low value, even a reboot causes data to be copied. With a high value, shards run " +
			"with fewer replicas for longer."},
	{name: "quorate-spread-leaders-after", def: "300",
		value: integer(0, maxInt, func(s *Settings) *int64 { return &s.SpreadAfter }),
		doc: "How long to wait before a node that failed or restarted gets its former primary roles " +
			"back, in seconds. The roles return one shard at a time. Until then, the nodes that took " +
			"over remain the primaries. With 0, all roles return immediately. Raise the value to keep " +
			"primaries off an unstable node for longer.\n" +
			"A node that was configured as a replica and has replaced its primary keeps that role, " +
			"unless the value is 0."},
	{name: "quorate-compare-every", def: "3600",
		value: integer(0, maxInt, func(s *Settings) *int64 { return &s.CompareEvery }),
		doc: "The interval at which the primary of a shard verifies that all replicas hold the same " +
			"data, in seconds. A replica that differs from the majority is rebuilt from the others. 0 " +
			"disables the comparison.\n" +
			"Each comparison makes every node read all of its data in the background. Raise the " +
			"interval to reduce that load. After a long comparison, the next one waits up to nine " +
			"times its duration."},
	{name: "quorate-cluster-settings", def: `""`, flags: immutable | multi, value: everywhereNames{},
		doc: "A read-only list of the directives that `CONFIG SET` changes on all nodes of a cluster.\n" +
			"Any other directive changes only on the node that receives the command. If a " +
			"configuration file sets this list, its value is ignored, with a warning if it differs."},
	{name: "quorate-redis-version", def: version.Redis, flags: immutable,
		value: enum(func(s *Settings) *string { return &s.RedisVersion }, version.Redis, "7.0.15", "7.2.4", "7.4.0", "8.8.0"),
		doc: "The Redis version that the server reports in `INFO`, `HELLO` and `LOLWUT`: the default, " +
			"`7.0.15`, `7.2.4`, `7.4.0` or `8.8.0`. Clients use the version to decide which commands to send. Set " +
			"another value for programs that require it. The available commands are the same " +
			"with all values."},
	{name: "quorate-feature-level", def: "0",
		value: integer(0, maxInt, func(s *Settings) *int64 { return &s.FeatureLevel }),
		doc: "The highest [feature level](../UPGRADING.md) that this node allows to be activated. With " +
			"0, the newest level that all nodes support is activated automatically. The active level " +
			"never decreases.\n" +
			"Set it to the active level before an upgrade if you want to be able to roll back: nodes " +
			"can return to the previous release until the level rises."},
}
