package config

// replicaTable lists the directives that control how a replica behaves in plain (non-cluster) mode.
var replicaTable = []directive{
	{name: "replica-read-only", aliases: []string{"slave-read-only"}, def: "yes",
		value: boolean(func(s *Settings) *bool { return &s.ReplicaReadOnly }),
		doc: "Whether a replica in plain mode rejects writes from its clients. With `no`, it " +
			"forwards them to the " +
			"primary, which handles them like any other write. A node that replicates from a Redis or " +
			"Valkey server always rejects writes.",
		differs: "Writes that a replica accepts are applied on the primary. In Redis, they are local to " +
			"the replica and are eventually lost."},
	{name: "replica-serve-stale-data", aliases: []string{"slave-serve-stale-data"}, def: "yes",
		value: boolean(func(s *Settings) *bool { return &s.ReplicaServeStale }),
		doc: "Whether a replica in plain mode that has lost its primary serves reads from its local " +
			"data, which may " +
			"lack the latest writes. With `no`, it replies `MASTERDOWN`. A replica that has started " +
			"without data replies `LOADING` regardless, until it has joined its primary or has found that " +
			"the primary is not Quorate.",
		differs: "A client waits up to one second before the primary is considered down. With `no`, " +
			"scripts also get `MASTERDOWN`, even if they have the `allow-stale` flag."},
	{name: "replica-priority", aliases: []string{"slave-priority"}, def: "100",
		value: integer(0, maxInt, func(s *Settings) *int64 { return &s.ReplicaPriority }),
		doc: "The priority that this replica reports in `INFO`, for Redis Sentinel. Sentinel promotes " +
			"the replica with the lowest number, and never one with 0. The value does not affect " +
			"which node Quorate itself elects as the primary."},
	{name: "replica-announce-ip", aliases: []string{"slave-announce-ip"}, def: `""`,
		value: text(func(s *Settings) *string { return &s.ReplicaAnnounceIP }),
		doc: "The host name of this node in plain mode. Sentinels with `announce-hostnames` send it to " +
			"clients. `cluster-announce-hostname` takes precedence. An IP address here has no effect; " +
			"use `cluster-announce-ip` instead."},
	{name: "replica-announced", def: "yes",
		value: boolean(func(s *Settings) *bool { return &s.ReplicaAnnounced }),
		doc:   "Whether Redis Sentinel may list this replica to clients."},
}
