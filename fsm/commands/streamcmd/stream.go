package streamcmd

import (
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/rules"
)

// Family contains the commands of this package.
var Family = call.Family{Commands: streamCommands}

// streamCommands is the table of the stream commands.
var streamCommands = []*call.Command{
	{Write: xadd, Options: xaddOptions, Spec: command.Spec{
		Name: "XADD", Arity: -5, Flags: command.Write | command.DenyOOM | command.Fast, ACL: command.Stream,
		Keys:  streamKey(command.KeyRW|command.KeyUpdate, "UPDATE instead of INSERT because of the optional trimming feature"),
		Group: "stream", Since: "5.0.0", Complexity: "O(1), and O(N) for trimming where N is the number of entries removed",
		Syntax:  "key [NOMKSTREAM] [KEEPREF | DELREF | ACKED] [IDMPAUTO producer-id | IDMP producer-id idempotent-id] [<MAXLEN | MINID> [= | ~] threshold [LIMIT count]] <* | id> field value [field value ...]",
		Summary: "Adds an entry to a stream and returns its ID.",
		Differs: "If the sequence numbers for an ID of the form `ms-*` are exhausted, the " +
			"error always says \"equal or smaller\". In Redis, the text depends on a stale " +
			"`errno`.\n" +
			"A stream remembers at most 1,048,576 idempotent IDs. They are not included in " +
			"`DUMP` payloads. RDB files and backups have them in a field that only Quorate reads.",
		Tips: []string{"nondeterministic_output"},
	}},
	{Write: xtrim, Capture: call.Consumes, Options: referenceOptions(nil), Seeks: true, Spec: command.Spec{
		Name: "XTRIM", Arity: -4, Flags: command.Write, ACL: command.Stream,
		Keys:  streamKey(command.KeyRW|command.KeyDelete, ""),
		Group: "stream", Since: "5.0.0", Complexity: "O(N) where N is the number of entries removed",
		Syntax:  "key <MAXLEN | MINID> [= | ~] threshold [LIMIT count] [KEEPREF | DELREF | ACKED]",
		Summary: "Deletes the oldest entries of a stream and returns how many were deleted.",
		Tips:    []string{"nondeterministic_output"},
	}},
	{Write: xdel, Mutations: xdelMutations, Spec: command.Spec{
		Name: "XDEL", Arity: -3, Flags: command.Write | command.Fast, ACL: command.Stream,
		Keys:  streamKey(command.KeyRW|command.KeyDelete, ""),
		Group: "stream", Since: "5.0.0", Complexity: "O(log N) for each ID where N is the number of entries",
		Syntax:  "key id [id ...]",
		Summary: "Deletes entries from a stream and returns how many were deleted.",
	}},
	{Write: xdelex, Level: rules.LaterCommands, Spec: command.Spec{
		Name: "XDELEX", Arity: -5, Flags: command.Write | command.Fast, ACL: command.Stream,
		Keys:  streamKey(command.KeyRW|command.KeyDelete, ""),
		Group: "stream", Since: "8.2.0", Complexity: "O(log N) for each ID and group where N is the number of entries",
		Syntax:  "key [KEEPREF | DELREF | ACKED] IDS numids id [id ...]",
		Summary: "Deletes entries from a stream, with a policy for entries that are pending in consumer groups, and returns the result for each.",
	}},
	{Write: xsetid, Mutations: xsetidMutations, Spec: command.Spec{
		Name: "XSETID", Arity: -3, Flags: command.Write | command.DenyOOM | command.Fast, ACL: command.Stream,
		Keys:  streamKey(command.KeyRW|command.KeyUpdate, ""),
		Group: "stream", Since: "5.0.0", Complexity: "O(1)",
		Syntax:  "key last-id [ENTRIESADDED entries_added] [MAXDELETEDID max_deleted_entry_id]",
		Summary: "Sets the last ID of a stream and its counters.",
	}},
	{Write: xcfgset, Level: rules.StreamConsumers, Spec: command.Spec{
		Name: "XCFGSET", Arity: -2, Flags: command.Write | command.Fast, ACL: command.Stream,
		Keys:  streamKey(command.KeyRW|command.KeyUpdate, ""),
		Group: "stream", Since: "8.6.0", Complexity: "O(1)",
		Syntax:  "key [IDMP-DURATION idmp-duration] [IDMP-MAXSIZE idmp-maxsize]",
		Summary: "Sets how long a stream remembers idempotent IDs, and how many per producer. A change clears the remembered IDs.",
	}},
	{Write: xidmprecord, Level: rules.Redis88Streams, Spec: command.Spec{
		Name: "XIDMPRECORD", Arity: 5, Flags: command.Write | command.DenyOOM | command.Fast, ACL: command.Stream,
		Keys:  streamKey(command.KeyRW|command.KeyUpdate, ""),
		Group: "stream", Since: "8.6.2", Complexity: "O(1)",
		Syntax:  "key pid iid stream-id",
		Summary: "Records a producer's idempotent ID for an existing entry. Redis writes it to append-only files.",
	}},
	{Write: xnack, Capture: call.Consumes, Level: rules.Redis88Streams, Grows: true, Spec: command.Spec{
		Name: "XNACK", Arity: -7, Flags: command.Write | command.Fast, ACL: command.Stream,
		Keys:  streamKey(command.KeyRW|command.KeyUpdate, ""),
		Group: "stream", Since: "8.8.0", Complexity: "O(1) for each ID",
		Syntax:  "key group <SILENT | FAIL | FATAL> IDS numids id [id ...] [RETRYCOUNT count] [FORCE]",
		Summary: "Releases pending entries without acknowledging them, so that any consumer can claim them at once.",
		Differs: "Released entries belong to a consumer with an empty name, which `XINFO` lists. Their idle time counts from 1970 instead of being -1, and they are claimed in the order of their IDs.",
	}},
	{Read: xlen, Spec: command.Spec{
		Name: "XLEN", Arity: 2, Flags: command.ReadOnly | command.Fast, ACL: command.Stream,
		Keys:  streamKey(command.KeyRO, ""),
		Group: "stream", Since: "5.0.0", Complexity: "O(1)",
		Syntax:  "key",
		Summary: "Counts the entries of a stream.",
	}},
	{Read: xrange, Capture: call.ReadsEntries, Seeks: true, Spec: command.Spec{
		Name: "XRANGE", Arity: -4, Flags: command.ReadOnly, ACL: command.Stream,
		Keys:  streamKey(command.KeyRO|command.KeyAccess, ""),
		Group: "stream", Since: "5.0.0", Complexity: "O(log N + M) where N is the number of entries and M how many are returned",
		Syntax:  "key start end [COUNT count]",
		Summary: "Returns the entries of a stream between two IDs.",
	}},
	{Read: xrevrange, Capture: call.ReadsEntries, Seeks: true, Spec: command.Spec{
		Name: "XREVRANGE", Arity: -4, Flags: command.ReadOnly, ACL: command.Stream,
		Keys:  streamKey(command.KeyRO|command.KeyAccess, ""),
		Group: "stream", Since: "5.0.0", Complexity: "O(log N + M) where N is the number of entries and M how many are returned",
		Syntax:  "key end start [COUNT count]",
		Summary: "Returns the entries of a stream between two IDs, in reverse order.",
	}},
	{Read: xread, Extents: readExtents(false), Capture: call.ReadsEntries, Blocks: xreadBlocks, Wait: resumedWait(false), Seeks: true, Spec: command.Spec{
		Name: "XREAD", Arity: -4, Flags: command.ReadOnly | command.Blocking | command.MovableKeys, ACL: command.Stream,
		Keys:  streamsKeys(1),
		Group: "stream", Since: "5.0.0", Complexity: "O(log N + M) for each stream where N is the number of its entries and M how many are returned",
		Syntax:  "[COUNT count] [BLOCK milliseconds] STREAMS key [key ...] id [id ...]",
		Summary: "Returns the entries of streams after the given IDs.",
		Differs: "Replicas in cluster mode do not support `BLOCK`. A missing stream causes one `keymiss` event, where Redis sends two.",
	}},
	{Write: xreadgroup, Allocates: deliveryBytes, MayNeed: mayDeliverMany, EstimatedFrom: deliveryLevel, Extents: readExtents(true), Capture: call.ReadsEntries | call.Consumes, Blocks: xreadgroupBlocks, Wait: resumedWait(true), Options: []call.Option{{Word: "CLAIM", From: 1, Level: rules.LaterCommands, End: claimOptionEnd}}, ChangesReadKeys: true, Seeks: true, Grows: true, Spec: command.Spec{
		Name: "XREADGROUP", Arity: -7, Flags: command.Write | command.Blocking | command.MovableKeys, ACL: command.Stream,
		Keys:  streamsKeys(4),
		Group: "stream", Since: "5.0.0", Complexity: "O(log N + M) for each stream where N is the number of its entries and M how many are returned",
		Syntax:  "GROUP group consumer [COUNT count] [BLOCK milliseconds] [CLAIM min-idle-time] [NOACK] STREAMS key [key ...] id [id ...]",
		Summary: "Delivers new entries of streams to a consumer of a group, or returns those that it has not acknowledged.",
		Differs: "With `BLOCK` and `CLAIM`, an entry that reaches the minimum idle time " +
			"during the wait may be delivered a second late.\n" +
			"If the stream is deleted during the wait, the error is `NOGROUP`, as in Valkey 9.1. " +
			"Redis 7.0 replies `UNBLOCKED`.",
	}},
	{Write: xack, Capture: call.Consumes, Mutations: xackMutations, Spec: command.Spec{
		Name: "XACK", Arity: -4, Flags: command.Write | command.Fast, ACL: command.Stream,
		Keys:  streamKey(command.KeyRW|command.KeyUpdate, ""),
		Group: "stream", Since: "5.0.0", Complexity: "O(log N) for each ID where N is the number of pending entries",
		Syntax:  "key group id [id ...]",
		Summary: "Acknowledges entries that were delivered to consumers of a group and returns how many were pending.",
	}},
	{Write: xackdel, Level: rules.LaterCommands, Spec: command.Spec{
		Name: "XACKDEL", Arity: -6, Flags: command.Write | command.Fast, ACL: command.Stream,
		Keys:  streamKey(command.KeyRW|command.KeyUpdate|command.KeyDelete, ""),
		Group: "stream", Since: "8.2.0", Complexity: "O(log N) for each ID and group where N is the number of entries",
		Syntax:  "key group [KEEPREF | DELREF | ACKED] IDS numids id [id ...]",
		Summary: "Acknowledges and deletes entries that were delivered to a consumer group, and returns the result for each.",
	}},
	{Write: xclaim, Capture: call.ReadsEntries | call.Consumes, Grows: true, Spec: command.Spec{
		Name: "XCLAIM", Arity: -6, Flags: command.Write | command.Fast, ACL: command.Stream,
		Keys:  streamKey(command.KeyRW|command.KeyUpdate, ""),
		Group: "stream", Since: "5.0.0", Complexity: "O(log N) for each ID where N is the number of pending entries",
		Syntax:  "key group consumer min-idle-time id [id ...] [IDLE ms] [TIME unix-time-milliseconds] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID id]",
		Summary: "Transfers pending entries to another consumer.",
		Tips:    []string{"nondeterministic_output"},
	}},
	{Write: xautoclaim, Allocates: claimBytes, MayNeed: mayClaimMany, EstimatedFrom: claimLevel, Capture: call.ReadsEntries | call.Consumes, Grows: true, Spec: command.Spec{
		Name: "XAUTOCLAIM", Arity: -6, Flags: command.Write | command.Fast, ACL: command.Stream,
		Keys:  streamKey(command.KeyRW|command.KeyDelete, ""),
		Group: "stream", Since: "6.2.0", Complexity: "O(log N) for each entry looked at where N is the number of pending entries",
		Syntax:  "key group consumer min-idle-time start [COUNT count] [JUSTID]",
		Summary: "Transfers pending entries that have been idle for a given time to another consumer.",
		Differs: "A `COUNT` above 2^43 fails with \"Insufficient memory\", regardless of " +
			"the machine's memory.",
		Tips: []string{"nondeterministic_output"},
	}},
	{Read: xpending, Seeks: true, Spec: command.Spec{
		Name: "XPENDING", Arity: -3, Flags: command.ReadOnly, ACL: command.Stream,
		Keys:  streamKey(command.KeyRO|command.KeyAccess, ""),
		Group: "stream", Since: "5.0.0", Complexity: "O(N) where N is the number of entries returned, or looked at with IDLE, or of consumers",
		Syntax:  "key group [[IDLE min-idle-time] start end count [consumer]]",
		Summary: "Describes the entries that were delivered and not acknowledged.",
		Tips:    []string{"nondeterministic_output"},
	}},
	{Spec: command.Spec{
		Name: "XGROUP", Arity: -2,
		Group: "stream", Since: "5.0.0", Complexity: "That of the subcommand.",
		Summary: "Creates, changes and deletes consumer groups.",
	}, Sub: xgroupCommands},
	{Spec: command.Spec{
		Name: "XINFO", Arity: -2,
		Group: "stream", Since: "5.0.0", Complexity: "That of the subcommand.",
		Summary: "Describes streams, consumer groups and consumers.",
		Differs: "`STREAM` includes the fields about producers only if the stream has had a " +
			"producer or was configured with `XCFGSET`, because older clients do not recognize " +
			"these fields. As in Redis 8, the `lag` of a group does not count entries that were " +
			"trimmed before the group read them.",
	}, Sub: xinfoCommands},
}

var xgroupCommands = []*call.Command{
	{Write: xgroupCreate, Capture: call.Consumes, Mutations: xgroupCreateMutations, Spec: command.Spec{
		Name: "CREATE", Arity: -5, Flags: command.Write | command.DenyOOM, ACL: command.Stream,
		Keys:  streamSubKey(command.KeyRW | command.KeyInsert),
		Group: "stream", Since: "5.0.0", Complexity: "O(1)",
		Syntax:  "key groupname <id | $> [MKSTREAM] [ENTRIESREAD entries_read]",
		Summary: "Makes a consumer group.",
	}},
	{Write: xgroupCreateConsumer, Capture: call.Consumes, Seeks: true, Spec: command.Spec{
		Name: "CREATECONSUMER", Arity: 5, Flags: command.Write | command.DenyOOM, ACL: command.Stream,
		Keys:  streamSubKey(command.KeyRW | command.KeyInsert),
		Group: "stream", Since: "6.2.0", Complexity: "O(1)",
		Syntax:  "key groupname consumername",
		Summary: "Makes a consumer of a group.",
	}},
	{Write: xgroupDelConsumer, Scatter: call.ScattersAll, Capture: call.Consumes, Seeks: true, Spec: command.Spec{
		Name: "DELCONSUMER", Arity: 5, Flags: command.Write, ACL: command.Stream,
		Keys:  streamSubKey(command.KeyRW | command.KeyDelete),
		Group: "stream", Since: "5.0.0", Complexity: "O(N) where N is the number of the consumer's pending entries",
		Syntax:  "key groupname consumername",
		Summary: "Removes a consumer of a group and returns how many entries were pending for it.",
	}},
	{Write: xgroupDestroy, Capture: call.Consumes, Mutations: xgroupDestroyMutations, Spec: command.Spec{
		Name: "DESTROY", Arity: 4, Flags: command.Write, ACL: command.Stream,
		Keys:  streamSubKey(command.KeyRW | command.KeyDelete),
		Group: "stream", Since: "5.0.0", Complexity: "O(1)",
		Syntax:  "key groupname",
		Summary: "Removes a consumer group.",
	}},
	{Write: xgroupSetID, Capture: call.Consumes, Spec: command.Spec{
		Name: "SETID", Arity: -5, Flags: command.Write, ACL: command.Stream,
		Keys:  streamSubKey(command.KeyRW | command.KeyUpdate),
		Group: "stream", Since: "5.0.0", Complexity: "O(1)",
		Syntax:  "key groupname <id | $> [ENTRIESREAD entries_read]",
		Summary: "Sets the ID of the last entry that a group was given.",
	}},
	{Read: xgroupHelp, Spec: command.Spec{
		Name: "HELP", Arity: 2, Flags: command.Loading | command.Stale, ACL: command.Stream,
		Group: "stream", Since: "5.0.0", Complexity: "O(1)",
		Summary: "Lists the subcommands.",
	}},
}

var xinfoCommands = []*call.Command{
	{Read: xinfoConsumers, Seeks: true, Spec: command.Spec{
		Name: "CONSUMERS", Arity: 4, Flags: command.ReadOnly, ACL: command.Stream,
		Keys:  streamSubKey(command.KeyRO | command.KeyAccess),
		Group: "stream", Since: "5.0.0", Complexity: "O(N) where N is the number of consumers",
		Syntax:  "key groupname",
		Summary: "Lists the consumers of a group.",
		Tips:    []string{"nondeterministic_output"},
	}},
	{Read: xinfoGroups, Seeks: true, Spec: command.Spec{
		Name: "GROUPS", Arity: 3, Flags: command.ReadOnly, ACL: command.Stream,
		Keys:  streamSubKey(command.KeyRO | command.KeyAccess),
		Group: "stream", Since: "5.0.0", Complexity: "O(N) where N is the number of groups",
		Syntax:  "key",
		Summary: "Lists the consumer groups of a stream.",
	}},
	{Read: xinfoStream, Capture: call.ReadsEntries, Spec: command.Spec{
		Name: "STREAM", Arity: -3, Flags: command.ReadOnly, ACL: command.Stream,
		Keys:  streamSubKey(command.KeyRO | command.KeyAccess),
		Group: "stream", Since: "5.0.0", Complexity: "O(N) where N is the number of the stream's nodes, or with FULL of what is returned",
		Syntax:  "key [FULL [COUNT count]]",
		Summary: "Describes a stream.",
	}},
	{Read: xinfoHelp, Spec: command.Spec{
		Name: "HELP", Arity: 2, Flags: command.Loading | command.Stale, ACL: command.Stream,
		Group: "stream", Since: "5.0.0", Complexity: "O(1)",
		Summary: "Lists the subcommands.",
	}},
}

// xaddOptions are the options of XADD that require a feature level.
var xaddOptions = append(referenceOptions(xaddIDIndex),
	call.Option{Word: "IDMP", From: 2, Level: rules.StreamConsumers, End: xaddIDIndex},
	call.Option{Word: "IDMPAUTO", From: 2, Level: rules.StreamConsumers, End: xaddIDIndex})

// referenceOptions describes the options KEEPREF, DELREF and ACKED of XADD and XTRIM.
func referenceOptions(end func(args [][]byte) int) (all []call.Option) {
	for _, word := range []string{keepReferences, deleteReferences, onlyAcknowledged} {
		all = append(all, call.Option{Word: word, From: 2, Level: rules.LaterCommands, End: end})
	}
	return all
}

func streamKey(f command.KeyFlags, notes string) []command.KeySpec {
	return []command.KeySpec{{Flags: f, Notes: notes, Pos: 1, Step: 1}}
}

func streamSubKey(f command.KeyFlags) []command.KeySpec {
	return []command.KeySpec{{Flags: f, Pos: 2, Step: 1}}
}

// streamsKeys describes the keys that make up the first half of the arguments after STREAMS. The
// search for that keyword starts at index from.
func streamsKeys(from int) []command.KeySpec {
	return []command.KeySpec{{Flags: command.KeyRO | command.KeyAccess, Keyword: "STREAMS", Pos: from, Last: -1, Step: 1, Limit: 2}}
}

// findStream looks a stream up for reading. It returns nil, true for a missing key, and nil, false
// if it has written WRONGTYPE.
func findStream(c *call.ReadCall, key []byte) (*keyspace.Stream, bool) {
	return streamOf(c.FindKind(key, keyspace.KindStream))
}

// modifyStream is like findStream, but the caller may change the stream.
func modifyStream(c *call.WriteCall, key []byte) (*keyspace.Stream, bool) {
	return streamOf(c.ModifyKind(key, keyspace.KindStream))
}

// takeStream is modifyStream, counted in keyspace_hits and keyspace_misses.
func takeStream(c *call.WriteCall, key []byte) (*keyspace.Stream, bool) {
	return streamOf(c.Take(key, keyspace.KindStream))
}

func streamOf(e *keyspace.Entry, ok bool) (*keyspace.Stream, bool) {
	if e == nil {
		return nil, ok
	}
	return e.Stream(), ok
}

// newStream creates an empty stream at key.
func newStream(c *call.WriteCall, key []byte) *keyspace.Stream {
	s := &keyspace.Stream{}
	c.Put(key, keyspace.NewStreamValue(s))
	return s
}

// changedQuietly announces a change to INFO's change counter, the digest and slot migration. It
// neither wakes blocked clients nor affects WATCH, which in Redis 7.0 ignores changes to consumer
// groups and to a stream's last ID.
func changedQuietly(c *call.WriteCall, key []byte) {
	c.ModifiedIn(c.DB, key, call.QuietChange)
}
