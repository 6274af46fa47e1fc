// Package rules defines the feature levels that govern how nodes store data and communicate.
//
// A shard's state is a function of its log, and a log outlives the build that wrote it. Any change
// to the effect of an entry, or to a stored or transmitted format, therefore needs a new rule.
// Existing entries keep their old effect permanently, and no node uses a rule that another member
// does not know. Logging the effects of commands instead would make writes larger, and turn each
// command's effect into a format of its own.
//
// Each rule belongs to a [Level]. A cluster's level rises when all nodes run a build that supports
// the next one, and never falls. Each entry records the level at which it is applied, as do
// snapshots, changes of the slot map and a node's identity.
//
// To change a behavior:
//
//  1. Add a constant below with the level Newest, or with the next level if Newest has been
//     released. Add a line to History and to UPGRADING.md.
//  2. Check the rule where the behavior is implemented: c.Rules().Has(rules.X) in a command.
//  3. Record entries of the new level: go test ./fsm -run TestRecordedEntries -record-entries 16
package rules

import "fmt"

// Level is a set of rules: all that were there at that level.
type Level int

// First is the level of the first release. What says nothing of its level has this one.
const First Level = 1

// Newest is the highest level that this build knows.
const Newest Level = 9

// The rules that came later, each with the level from which it holds.
const (
	// RestoreAsRedis has RESTORE refuse two forms of payload that redis-server refuses: zipmaps that spend five
	// bytes on a short length, and lists with an empty element in a node of its own.
	RestoreAsRedis Level = 2

	// ScriptNames has scripts call commands by the names that rename-command gives them. An entry that
	// runs scripts says the names.
	ScriptNames Level = 2

	// NodeAddresses has the control group take a node's new address, and more of what a node is configured to
	// be: its name and its port for TLS.
	NodeAddresses Level = 3

	// ClusterSettings has the control group keep the directives that hold on all nodes.
	ClusterSettings Level = 3

	// ProvenNodes has nodes of other machines prove that they belong to the cluster. Earlier releases can't.
	ProvenNodes Level = 3

	// ScriptCostIfAllowed has a script's budget pay for the size of keys only where its user may run the
	// command. Otherwise the point at which the script fails would reveal how large a forbidden key is.
	ScriptCostIfAllowed Level = 3

	// FollowServer has a group follow another server by REPLICAOF: the place in its stream is part of the state.
	FollowServer Level = 3

	// TakesInNodes has a server in plain mode take in other nodes while it serves: the slot map says which are replicas
	// and witnesses.
	TakesInNodes Level = 3

	// MovesSlots has slots change their group, groups come and go, and nodes leave the cluster.
	MovesSlots Level = 3

	// ReplicaLives has nodes get replicas of groups again that they have left.
	ReplicaLives Level = 3

	// ReadLease has voters promise their leader to take part in no election for a moment.
	ReadLease Level = 3

	// RecoversGroups has single groups without a majority go on from a replica that is left, while the others serve.
	RecoversGroups Level = 4

	// ScriptNumerals has scripts find numbers in strings also where a for loop, tonumber and error take one, as in Lua 5.1.
	ScriptNumerals Level = 4

	// ScriptBudget has entries that run scripts say what these may use up: it is a matter of the configuration.
	ScriptBudget Level = 4

	// NodeMemory has maxmemory limit the data that a node holds. Before, it was the limit of each group.
	NodeMemory Level = 4

	// CrossSlot has a group run commands whose keys lie in several of its slots. The entry names the slots.
	CrossSlot Level = 4

	// Shards has a server in plain mode have several groups.
	Shards Level = 4

	// LendsKeys has groups lend keys to transactions that run in another one's log.
	LendsKeys Level = 4

	// OperatorTerm has changes of the slot map carry the term of the operator who causes them, and refuses those of old terms.
	OperatorTerm Level = 4

	// LaterCommands has commands and options that came after Redis 7.0, and change no form of what is stored.
	LaterCommands Level = 5

	// PlacesLeaders has the slot map say whether the leaders of shards are to be together, and a cluster have as many shards as somebody asks for.
	PlacesLeaders Level = 5

	// FieldExpiry has fields of hashes expire.
	FieldExpiry Level = 5

	// Once has commands with an ID run once, and the state have what they replied.
	Once Level = 5

	// StreamConsumers has consumers of streams be seen also where they find nothing, and keeps when they were last given
	// something. What groups have read is counted right behind deleted entries. Streams that have more to say than Redis 7.0 knows have a form of their own in snapshots.
	StreamConsumers Level = 5

	// DatabaseRules has users be limited to some databases. Entries that run scripts have these rules, as has the control group.
	DatabaseRules Level = 5

	// DatabaseCount has the state say how many databases commands find. Before, each node went by its own configuration.
	DatabaseCount Level = 5

	// NewerDumps has RESTORE take what later versions of Redis and Valkey have dumped, unless it is of a type that isn't known.
	NewerDumps Level = 5

	// ScriptVersion has scripts see that the server answers the commands of Redis 7.2, in redis.REDIS_VERSION, and call redis server, too, as Valkey has them.
	ScriptVersion Level = 5

	// LatestDumps has RESTORE take what Redis 8.8 and 8.10 have dumped, and streams of Redis from 8.6 on.
	LatestDumps Level = 6

	// LendsWithoutValues has transactions over several groups say of which keys they don't need the value.
	LendsWithoutValues Level = 6

	// LendsAtOnce has transactions over several groups ask all of them at once to lend their keys, run in any of them, and go together with others that want
	// the same keys.
	LendsAtOnce Level = 6

	// ShortNumbers has doubles be written with as few digits as say which they are, as since Redis 7.2: in replies, which scripts see and
	// ONCE keeps, and where scripts use numbers as arguments.
	ShortNumbers Level = 6

	// FieldsWord has HGETDEL, HPERSIST, HTTL and its relatives refuse another word where FIELDS belongs. Before they took any.
	FieldsWord Level = 6

	// ScriptClock has scripts find os.clock, as since Redis 7.2.5, and the server's name, as Valkey has it.
	ScriptClock Level = 6

	// HgetexWrites has scripts run HGETEX only if their user may write the key: it can have fields expire. Before, reading was enough.
	HgetexWrites Level = 6

	// HashExpiresWhole has a hash whose fields are all due be deleted at once, however many they are.
	HashExpiresWhole Level = 6

	// MergesClusters has the nodes of a cluster without keys leave it for another one that it meets.
	MergesClusters Level = 6

	// StrictArguments has commands refuse arguments that Redis 7.0 takes and later versions don't: see call.ReadCall.Strict.
	StrictArguments Level = 6

	// DigestLater has IFDEQ and IFDNE look whether they are given a digest only when there is a string to compare it with.
	DigestLater Level = 6

	// LmovemNull has LMOVEM reply null if there is no list. Before it was an empty array, but for EXACTLY.
	LmovemNull Level = 6

	// SealedSettings has clusters agree on secrets beside masterauth and requirepass: a node that doesn't know them wouldn't seal them again
	// with another masterauth.
	SealedSettings Level = 6

	// ReplacesWhenFull has a process without memory run writes that replace what is there by no more. Before, it refused them by their flag.
	ReplacesWhenFull Level = 6

	// KeepsForm has keys that other groups borrow or get stay held as they were, which OBJECT ENCODING shows, and what is known about the
	// accesses to them. Before, they were held as a key that RESTORE makes.
	KeepsForm Level = 6

	// LendsToClients has groups hear for which client they lend keys, as one that caches keys may not want to be notified of his own changes,
	// and for which command about all keys: then they do it while they hold back all others.
	LendsToClients Level = 6

	// OnceAcross has ONCE run commands whose keys lie in several groups. Before, it refused them.
	OnceAcross Level = 6

	// NamesHolds has entries say to which command about all keys of a server with several groups they belong: whoever reads the logs of all
	// groups finds its parts.
	NamesHolds Level = 6

	// ScriptKeys has scripts of a server with several groups use keys that they haven't declared, whichever group has them.
	ScriptKeys Level = 6

	// MovesInParts has large values move to another group in several entries. Before, those that didn't fit into one couldn't move.
	MovesInParts Level = 6

	// LendsInParts has large values go to a transaction over several groups, and back, in entries of their own. Before, there could be 64 MB of them.
	LendsInParts Level = 6

	// AnswersLooks has groups answer commands of transactions that only read, and have keys in several groups. Before, they sent values.
	AnswersLooks Level = 6

	// ServingWitness has servers become witnesses and stop being ones. Before, only a Sentinel's process could be one, from its beginning.
	ServingWitness Level = 6

	// FoundsWithAway has a new group count a node that is away among its members if there is no other. Before, it began with two, and needed both.
	FoundsWithAway Level = 6

	// Regions has a database be in several regions: slots have vectors, and groups take what another region has written.
	Regions Level = 6

	// ScriptMicros gives TIME in scripts microseconds that rise with each logged script. Before, all
	// scripts of an entry got the entry's milliseconds.
	ScriptMicros Level = 7

	// OwnerExpires stops a shard from expiring and evicting keys of slots that it does not serve.
	// Before, a migrating key could expire at both shards, or at neither.
	OwnerExpires Level = 7

	// QuietReturns marks the streams that a cross-shard transaction changed in a way that WATCH
	// ignores, such as by XACK.
	QuietReturns Level = 7

	// OrderedUnits skips the rest of a pipeline's batch when one of its scripts must run again.
	OrderedUnits Level = 7

	// ScriptBatches lets scripts share an entry while clients are blocked, and lets a pipeline's
	// cross-shard scripts share their key locks. Before, each such script needed its own entries.
	ScriptBatches Level = 7

	// FinalScriptErrors extends the error of a script that has written, if it equals one that asks
	// for a retry. Before, such a script could run twice.
	FinalScriptErrors Level = 7

	// RelayedWriteBack lets a coordinating shard write back through the transaction's node. Before, a
	// broken link between two primaries kept the keys locked.
	RelayedWriteBack Level = 7

	// OrderedMessages makes a shard's primary deliver its keyspace events and messages to all nodes
	// before it replies, and publishes a transaction's messages when it commits.
	OrderedMessages Level = 7

	// KeyDiscovery lets a node find a script's undeclared keys by a dry run.
	KeyDiscovery Level = 7

	// WholeFlushes lets a script's FLUSHALL or FLUSHDB reach all shards even if the script also uses
	// a key of another shard. Before, only the script's own shard was flushed.
	WholeFlushes Level = 7

	// ScriptsMove sends a shard's script cache along with its last slots, and to a new shard. Before,
	// scripts that only EVAL had cached were lost when their shard was removed.
	ScriptsMove Level = 7

	// LuaEngine runs scripts and functions on our own Lua 5.1 engine. Before, they ran on gopher-lua,
	// which computes wrong results for the constructs that UPGRADING.md lists.
	LuaEngine Level = 7

	// ServerQueries lets scripts call PUBSUB and COMMAND, whose replies are logged.
	ServerQueries Level = 7

	// DeferredExpiry makes EXPIRE and its relatives replicate only the deadline where all regions
	// write, and hides an expired key or hash field until no other region can have renewed it.
	// Before, they wrote the values again, which undid concurrent removals.
	DeferredExpiry Level = 7

	// Redis88Streams adds XNACK and XIDMPRECORD, and takes XADD with IDMP or IDMPAUTO as Redis
	// replicates it. Before, following such a server lost these entries.
	Redis88Streams Level = 7

	// WrappedReads makes a read inside ONCE fail if it needs an undeclared key of another shard.
	// Before, the key appeared to be missing.
	WrappedReads Level = 7

	// Leases adds LEASE and FENCE, and the clock by which leases expire.
	Leases Level = 7

	// Captures adds the catalog, and the outboxes and streams of CHANGES.
	Captures Level = 7

	// LatestExpiry makes active regions agree on a key that gets the highest possible expiry.
	LatestExpiry Level = 7

	// JSON adds the JSON type and its commands.
	JSON Level = 7

	// Search adds indexes to the catalog, and the requests with which nodes query them.
	Search Level = 7

	// Sketches adds Bloom and cuckoo filters, count-min sketches, Top-K and t-digests.
	Sketches Level = 7

	// TimeSeries adds the time series type and its commands.
	TimeSeries Level = 7

	// VectorSets adds the vector set type and its commands.
	VectorSets Level = 7

	// ErrorCodes adds codes to the errors that the members of a cluster send each other. Before,
	// errors were recognized only by their text.
	ErrorCodes Level = 7

	// FollowerConfirms lets a follower confirm the leadership for its own reads, which saves a round
	// trip. Before, the leader did that after it had received the follower's request.
	FollowerConfirms Level = 7

	// AttachWrittenKeys limits FENCE ATTACH to keys that the command writes. Before, it also
	// attached a key whose cache a read had updated.
	AttachWrittenKeys Level = 8

	// WrappedSorts extends WrappedReads to SORT without STORE.
	WrappedSorts Level = 8

	// BoundedReplies applies the memory limits for replies to ONCE, and to the parts of a transaction
	// on all shards. ONCE no longer stores the exact length of a very long reply.
	BoundedReplies Level = 8

	// ScriptSlots lets one command of a script use keys in several slots of a shard, if
	// quorate-cross-slot is yes. Before, that failed in a transaction, in ONCE and for undeclared keys.
	ScriptSlots Level = 8

	// RecordedScripts runs a read-only script inside ONCE under the limits of its entry, and does not
	// let it be killed. Before, each replica applied its own, and could store a different reply.
	RecordedScripts Level = 8

	// QuietEffects passes on the changes that WATCH ignores, such as those to consumer groups, if a
	// cross-shard script makes them to an undeclared key. Before, other regions never got them.
	QuietEffects Level = 8

	// AccessTimes lets a logged script only read after OBJECT IDLETIME or FREQ. Before, each
	// replica acted on its own reply, and they diverged.
	AccessTimes Level = 8

	// OnceKeylessScripts lets a transaction inside ONCE contain a script that declares no keys. Before,
	// the whole transaction failed with a syntax error.
	OnceKeylessScripts Level = 8

	// BacklogStops ends an entry with an #awaited line after the operation that fills half of a
	// capture's backlog, so that the primary can delay the rest.
	BacklogStops Level = 8

	// ForwardedHead lets a secondary region send CHANGES HEAD to the primary region.
	ForwardedHead Level = 8

	// OrphanedWaits lets a primary ask other nodes whether their blocked clients are still there.
	OrphanedWaits Level = 8

	// ResumedWaits adds the option RESUME to LEASE ACQUIRE.
	ResumedWaits Level = 8

	// TypedResults leaves the errors of scripts unchanged. Before, those that looked like a request to
	// run the script again were altered.
	TypedResults Level = 8

	// KeyModes logs whether a transferred key may be written, and whether it has its value.
	KeyModes Level = 8

	// LatestFieldExpiry extends LatestExpiry to the commands that set the expiry of hash fields.
	LatestFieldExpiry Level = 8

	// UnlimitedPatches exempts the commands that replay another region's write in an active-active
	// database from proto-max-bulk-len. Before, a lower limit could leave a string partly changed.
	UnlimitedPatches Level = 8

	// OnceDatabases lets ONCE use a transferred key of another database, as COPY does.
	OnceDatabases Level = 8

	// QueryDatabases applies the database permissions of a script's user to commands that find keys
	// through an index, by label or by slot. Before, redis.acl_check_cmd allowed them anywhere.
	QueryDatabases Level = 8

	// Delegation lets the participants of a cross-shard transaction keep their values or send excerpts,
	// and run commands with the write-back.
	Delegation Level = 8
	// AllKeysLock runs an operation that changes all shards as one cross-shard transaction.
	AllKeysLock Level = 8
	// FastFailover replaces a silent or stalled leader well before cluster-node-timeout. It needs nodes
	// that report the progress of large transfers, and that run trials.
	FastFailover Level = 8

	// StandaloneSeries lets RENAME keep compaction rules, and lets rules and LATEST span shards in plain
	// mode. With one shard, it allows queries by label in scripts and in transactions that write.
	StandaloneSeries Level = 8

	// RedisModules allows time series and probabilistic values in the layouts of Redis 8, and with its
	// hash functions.
	RedisModules Level = 8

	// ShardsNeedAllSlots refuses to change the number of shards while a slot is unassigned.
	ShardsNeedAllSlots Level = 8

	// PromotesSuccessor makes a replica node a master if it gets the slots of a lost shard. If
	// those slots were migrating to it, they count as moved.
	PromotesSuccessor Level = 8

	// StagedRestore allows restores that stage the new data on disk, and switch to it atomically.
	StagedRestore Level = 8

	// SeriesAsInRedis makes time series commands read their arguments and treat NaN as Redis does,
	// and frees expired samples that only a compaction rule needs.
	SeriesAsInRedis Level = 8

	// SketchesAsInRedis makes the probabilistic commands reply as Redis does, and charges them for
	// the work that they really do.
	SketchesAsInRedis Level = 8

	// SearchAsInRedis corrects the options of JSON commands and FT.SUGGET, and lets the filters of
	// vector sets do more work.
	SearchAsInRedis Level = 8

	// Redis80 shows scripts the version 8.0.0, and lets the options of HSETEX and its relatives
	// follow the fields.
	Redis80 Level = 8

	// Allowances refuses a write that needs more memory than its entry allows, and charges a
	// script at most what its commands are estimated to allocate. It charges no steps for the size of
	// a value that a command accesses at one place, and delays transactions behind large write-backs.
	Allowances Level = 8

	// ExpiryBySlot removes keys that expire in the same millisecond in the order of their slots, and
	// only then of their names.
	ExpiryBySlot Level = 8

	// WholeBundles keeps another region's transactions atomic while the region membership changes.
	WholeBundles Level = 8

	// InheritedRoles gives a node the CLUSTER REPLICATE relationships of the member that it replaces.
	InheritedRoles Level = 8

	// OneWait lets a command that blocks on keys of several shards wait in their queues like any other.
	OneWait Level = 9

	// Tickets lets a node find the outcome of a write in its log after a failover. Entries name their
	// term, and mark the batches that other nodes have forwarded.
	Tickets Level = 9

	// LoggedMessages puts the messages that a transaction publishes into its log entry.
	LoggedMessages Level = 9

	// RetiresReplaced lists a member as removed when a new node takes its address.
	RetiresReplaced Level = 9

	// LiveScriptMemory compares the free memory with what a script holds, without its garbage.
	LiveScriptMemory Level = 9

	// CountedMemory compares more with the allowance of an entry, such as parsed JSON documents and
	// the rows that reads of scripts collect. It also limits what change captures add in an entry.
	CountedMemory Level = 9
)

// History says what each level has brought, oldest first, and the release that knows it first.
var History = []struct {
	Level   Level
	Release string
	Brought string
}{
	{1, "0.1.0", "the first release"},
	{2, "0.2.0", "RESTORE refuses what redis-server refuses; scripts follow rename-command"},
	{3, "0.3.0", "nodes may change their address and prove who they are; CONFIG SET of what concerns all nodes holds on all of them; the budget of a script doesn't pay for keys that its user may not use; REPLICAOF follows another server; nodes may be witnesses; slots change their group and nodes leave"},
	{4, "0.4.0", "groups that have lost their majority for good go on from a replica that is left, while the others serve; scripts have a budget that directives set, and take strings that are numbers; maxmemory limits the data of a node; commands may have keys in several slots of one group, and in several groups; a server in plain mode may have several groups; programs that operate a server can have terms"},
	{5, "0.5.0", "fields of hashes may expire; ONCE runs a command once, however often it is sent; a cluster may have as many groups as somebody asks for, and their leaders be together or spread; consumers of streams count as seen also where they find nothing; commands and options of Redis 7.2 to 8 and Valkey 8 and 9, whose version 7.2.4 scripts see; clusters may have several databases, and the log says how many there are"},
	{6, "0.6.0", "numbers in replies and scripts are written as by Redis 7.2, and arguments that it refuses are refused; scripts have os.clock and the server's name; HGETDEL, HPERSIST and HTTL want the word FIELDS; HGETEX needs the right to write; IFDEQ and IFDNE judge a digest only where there is a string; LMOVEM replies null without a list; RESTORE takes payloads of Redis 8.8 and 8.10, and streams of Redis from 8.6 on; a hash whose fields are all due is deleted at once; transactions over several groups go without values that they don't need, ask all groups at once, and go together with others; clusters without keys become part of others that they meet; clusters agree on the password for a directory of users; a process without memory runs writes that replace what is there; the logs of several groups say what belongs to one FLUSHALL; scripts use keys of any shard without declaring them; keys stay held as they were when they are in a transaction over several groups, or move to another one; slots move with keys of any size, and transactions over several groups use them; groups answer what a transaction asks them; a server can be a witness; a new group counts a node that is away among its members; a database can have regions"},
	{7, "0.7.0", "scripts run on a Lua engine that computes what Redis computes; TIME in scripts has microseconds and rises with each script; only the shard that serves a key expires or evicts it; pipelines keep the order of each key with shards; scripts run in batches across shards and while clients are blocked; messages and keyspace events follow commit order at all nodes; scripts may use any number of undeclared keys, and call PUBSUB and COMMAND; EXPIRE replicates only the deadline where all regions write; XNACK, XIDMPRECORD, and XADD IDMP from a followed server; regions can remove key patterns and restrict which regions may join; regions agree on the sign of a zero score and on the highest expiry; all primaries write checkpoints to the log archive; errors between nodes carry codes; followers confirm their own reads; leases with fencing tokens; change capture; JSON documents; search indexes; probabilistic types, time series and vector sets"},
	{8, "0.8.0", "FENCE ATTACH attaches only written keys; SORT inside ONCE fails if it needs keys of another shard; memory limits cover the replies of ONCE and of transactions on all shards; script errors are unchanged; writers wait for a capture's backlog; CHANGES HEAD is forwarded; silent and stalled primaries are replaced within seconds; LEASE ACQUIRE accepts RESUME; compaction rules follow RENAME and span shards; scripts query time series by label; cross-shard transactions leave large values in their shards; transactions and scripts on all keys are atomic; restores are atomic; probabilistic types and time series use the formats of Redis 8; module commands read their arguments as Redis does; compaction rules summarize expired samples; resharding needs all slots assigned; the successor of a lost shard becomes a master; a node inherits the role of the member that it replaces; database permissions cover queries; regions agree on the highest expiry of a field"},
	{9, "0.9.0", "a node finds the outcome of a write in its log after a failover; the messages of transactions are logged; commands that block on keys of several shards wait in the queues of those shards; the garbage of a script does not count against the free memory, but parsed documents and collected rows do"},
}

// Has reports whether a rule holds at the level.
func (l Level) Has(rule Level) bool { return l >= rule }

// OrFirst returns the level that a number stands for: 0 where nothing was said.
func OrFirst(l Level) Level { return max(l, First) }

// UnknownError says that something was written by rules that this build doesn't know.
type UnknownError struct {
	What    string // that was written
	Level   Level
	Release string // the first that knows the level, if it is said
}

// Error implements error.
func (e *UnknownError) Error() string {
	needed := "a later release"
	if e.Release != "" {
		needed = "release " + e.Release + " or a later one"
	}
	return fmt.Sprintf("%s has feature level %d but this build supports only levels up to %d: %s is needed", e.What, e.Level, Newest, needed)
}

// NeededError says that something needs a higher level than the cluster has.
type NeededError struct {
	What  string
	Level Level
	Now   Level
}

// Error implements error.
func (e *NeededError) Error() string {
	return fmt.Sprintf("%s needs feature level %d, and this server is at %d: upgrade all nodes, and check that quorate-feature-level does not limit the level",
		e.What, e.Level, e.Now)
}

// Check returns an *UnknownError if this build doesn't know the level of something.
func Check(what string, l Level) error {
	if l > Newest {
		return &UnknownError{What: what, Level: l}
	}
	return nil
}

// Release returns the first release that knows a level, of those that this build knows.
func (l Level) Release() string { return History[l-1].Release }
