package core

// Service numbers identify the requests that nodes send each other besides Raft's. They are part of
// the wire format and must never change. Each comment gives "request -> response", and named types
// are encoded as JSON unless the comment says "binary". The packages forward, lending and delivery
// define further numbers.
//
// A group is a Raft group: a shard, or the control group, which stores the slot map. The first
// shard is the one with which a server starts. A witness is a node that votes but serves no data.

// Basic services. The first release offers only the numbers 1 to 8.
const (
	// SvcStatus returns a replica's position: slots.GroupNumber (4 bytes) -> term, last index and
	// applied index (8 bytes each), or nothing. To renew a read lease, the request adds the term,
	// number and duration of a store.Promise (8 bytes each), and the response adds 1 if it is
	// granted or else 0 (1 byte).
	SvcStatus byte = 1
	// SvcHello identifies a node: HelloRequest -> Hello.
	SvcHello byte = 2
	// SvcControl proposes a change to the control leader: slots.Change -> the new epoch as JSON.
	SvcControl byte = 5
	// SvcVersion confirms the newest committed slot map: nothing -> its version as JSON.
	SvcVersion byte = 6
	// SvcAsk carries opaque requests for the layers above package node.
	SvcAsk byte = 80
	// SvcLeads announces a new leader: group (4 bytes), term (8 bytes) -> nothing.
	SvcLeads byte = 175
	// SvcLeading asks whether the node leads a group: group (4 bytes) -> 1 or 0.
	SvcLeading byte = 186
	// SvcHeard asks who leads a group: group (4 bytes) -> term (8 bytes) and node ID, or nothing if
	// the node has no contact with a leader.
	SvcHeard byte = 188
	// SvcReserve reserves memory for a large command, or releases it: memoryRequest -> boolean.
	// With a Limit, it reports whether memory is short: memoryRequest -> shortage.
	SvcReserve byte = 197
	// SvcClock reads the clock: nothing -> Unix nanoseconds (8 bytes). Older releases reject it, so
	// their clocks are ignored.
	SvcClock byte = 206
)

// Services of package settings.
const (
	// SvcUsers returns the applied revision of the users: nothing -> 8 bytes.
	SvcUsers byte = 8
	// SvcSettings waits until a revision is applied: revision as JSON -> settingsAnswer.
	SvcSettings byte = 64
	// SvcCheckSettings validates directives: values by name as JSON -> nothing, or an error.
	SvcCheckSettings byte = 65
)

// Services of package migration.
const (
	// SvcTake prepares the target shard for incoming keys: takeRequest -> nothing.
	SvcTake byte = 140
	// SvcInto delivers a chunk: group (4 bytes), time and chunk number (8 bytes each), ticket
	// length (1 byte), ticket, keys (fsm.Outgoing) -> nothing. The ticket identifies one attempt at
	// the migration.
	SvcInto byte = 141
	// SvcOwn makes a shard serve the slots that the map assigns to it: ownRequest -> nothing.
	SvcOwn byte = 142
	// SvcGive makes a shard give up slots without a migration: GiveRequest -> the slots that stay
	// because they have keys, as JSON.
	SvcGive byte = 143
	// SvcAssigned reports pending slot assignments: nothing -> map version (8 bytes), then 1 if any
	// are pending (1 byte).
	SvcAssigned byte = 155
	// SvcMoving reports on migrations: nothing -> MoveProgress by migration ID.
	SvcMoving byte = 160
	// SvcSwap swaps two databases in one shard: swapRequest -> nothing.
	SvcSwap byte = 195
)

// Services of package routing.
const (
	// SvcPublish delivers PUBLISH messages: batch -> nothing.
	SvcPublish byte = 7
	// SvcShardPublish delivers SPUBLISH messages: batch -> nothing.
	SvcShardPublish byte = 150
	// SvcMark returns a leader's read index, called a mark: group (4 bytes), optional store.View (8
	// bytes) -> index, term of that entry, current term and time (8 bytes each).
	SvcMark byte = 185
	// SvcCommitted announces a commit: group (4 bytes), mark -> nothing.
	SvcCommitted byte = 190
	// SvcReaders announces that clients read from the sender's replicas: nothing -> nothing.
	SvcReaders byte = 191
)

// Services of package storage.
const (
	// SvcSum starts or polls a replica's digest: sumRequest -> sumReply.
	SvcSum byte = 192
	// SvcRenew asks a replica to rebuild itself: renewRequest -> nothing.
	SvcRenew byte = 193
	// SvcSnapshotting asks whether a node is taking a large snapshot: nothing -> a boolean as JSON.
	SvcSnapshotting byte = 194
	// SvcHalted asks about the entry at which a replica is halted: haltRequest -> haltReply.
	SvcHalted byte = 196
	// SvcGroupFile creates or continues an RDB export of one shard: groupFileRequest -> file number
	// and size (8 bytes each), then the data from the requested offset.
	SvcGroupFile byte = 203
)

// Services of package placement.
const (
	// SvcRedundancy reports to the control leader: redundancyReport -> redundancyAnswer.
	SvcRedundancy byte = 9
	// SvcLead asks the leader to transfer leadership: leadRequest -> nothing.
	SvcLead byte = 81
	// SvcNewestSnapshot describes the first shard's newest snapshot to a witness: nothing ->
	// raft.SnapshotMeta, or null.
	SvcNewestSnapshot byte = 110
	// SvcSnapshotPart reads from that snapshot: partRequest -> bytes.
	SvcSnapshotPart byte = 111
	// SvcGroupStates describes the groups that the node leads: nothing -> []groupStats.
	SvcGroupStates byte = 170
	// SvcReaches asks whether the node can reach another one: node ID -> 1 or 0.
	SvcReaches byte = 189
	// SvcRegroup describes the node's replicas for shard recovery: nothing -> []copyReport.
	SvcRegroup byte = 201
	// SvcWriteTime returns the log's write latency: nothing -> nanoseconds (8 bytes), or 0 if
	// unknown. Older releases reject it.
	SvcWriteTime byte = 207
	// SvcTrial times the node's disk and network, to find out whether it could lead: trial ->
	// trialResult, or an error.
	SvcTrial byte = 234
	// SvcPadding tests the link for a trial: anything -> more zeros than fit into a packet.
	SvcPadding byte = 235
	// SvcCaughtUp waits briefly until a replica has applied an entry: group (4 bytes), index (8 bytes)
	// -> 1 or 0. Older releases reject it.
	SvcCaughtUp byte = 238
	// SvcAdvance asks a leader to add an empty entry: group (4 bytes) -> nothing. Older releases
	// reject it.
	SvcAdvance byte = 239
)

// Services of package membership.
const (
	// SvcLags returns each node's longest lag in the shards that this node leads: nothing ->
	// map[string]time.Duration. Older releases reject it.
	SvcLags byte = 240
	// SvcFound delivers the initial slot map: slots.Image -> nothing.
	SvcFound byte = 3
	// SvcJoin adds the sender to the cluster: joinRequest -> joinReply.
	SvcJoin byte = 4
	// SvcInvite asks an empty single node to join: Invitation -> nothing.
	SvcInvite byte = 144
	// SvcMember asks a leader whether the sender's replica is still a member: slots.GroupNumber (4
	// bytes) -> 1 or 0, or nothing if the node does not lead.
	SvcMember byte = 145
	// SvcGone asks whether the sender was removed: nothing -> 1 or 0.
	SvcGone byte = 165
	// SvcRemoved asks whether a node was removed: ID as JSON -> bool as JSON.
	SvcRemoved byte = 180
	// SvcEntrust allows the only replica of a primary that is shutting down to take over:
	// datadir.Entrustment -> the replica's data directory as JSON, or "" if it lacks entries.
	SvcEntrust byte = 181
	// SvcReclaim revokes that permission: cluster ID as JSON -> reclaimed.
	SvcReclaim byte = 182
	// SvcProbe probes the address of a missing member: probeRequest -> probeResponse.
	SvcProbe byte = 200
	// SvcDepart moves a node to another cluster: departure -> nothing.
	SvcDepart byte = 204
	// SvcYield asks a node to dissolve its cluster if it has no keys: Invitation -> nothing.
	SvcYield byte = 205
)

// Services of package captures, which delivers the changes of keys to streams (CHANGES CREATE).
const (
	// SvcCaptureStatus changes or reports a shard's captures: request -> status.
	SvcCaptureStatus byte = 208
	// SvcCaptureItems delivers changes: shard, capture ID and capture.Batch -> capture.Position,
	// all binary.
	SvcCaptureItems byte = 209
)

// SvcRestore runs a step of an atomic restore: step, shard, ID and data, all binary -> status and
// error reply, as JSON. The step that checks for disk space returns one byte if there is too
// little.
const SvcRestore byte = 236

// SvcEvict surveys a shard or evicts from it: request -> reply, in package eviction.
const SvcEvict byte = 237

// Services of package queries. All of their messages are binary.
const (
	// SvcQuery reads a shard's index: shard and question -> outcome, served slots and result.
	SvcQuery byte = 230
	// SvcPauseWrites begins or ends a pause, which lets queries in a transaction see all shards at
	// one moment: shard, token and whether to begin -> the served slots at the beginning. Ending
	// fails if the pause has already ended, and returns one byte if the pause has rejected a
	// cross-shard transaction.
	SvcPauseWrites byte = 231
	// SvcCursor reads a cursor: CursorRead -> next ID, total and rows, or nothing if it does not exist.
	SvcCursor byte = 232
	// SvcSeries queries time series by label: shard, database, kind and arguments -> served slots and
	// the part for timeseries.Merge or timeseries.Gather.
	SvcSeries byte = 233
)
