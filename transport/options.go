package transport

import (
	"context"
	"crypto/tls"
	"net"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/security"
)

// Options configure a Server. Router and Table are required.
type Options struct {
	Router    Router
	Table     *Table
	Databases int // number of databases; 0: 16, or 1 in cluster mode

	// Version is what HELLO reports, default "7.0.15": clients choose their
	// features by it.
	Version string

	Limits   *Limits      // nil: NewLimits
	Observer Observer     // nil: nobody watches
	Slow     SlowObserver // nil: nobody wants to know
	Sizes    SizeObserver // nil: nobody wants to know
	// Answered, if set, is called with each batch of a client's data commands that a shard has run.
	Answered func(ops []fsm.Op, took time.Duration)

	// Sentinel has HELLO describe a Sentinel.
	Sentinel bool

	// Users are those that sessions can be; nil: only the default one, who may do
	// everything.
	Users *security.Users

	// Directory has users log in whom Users doesn't have; nil: nobody does.
	Directory Directory

	// Spread hands a message of PUBLISH to the other nodes, without waiting for
	// them; nil: there are none. An error is for the client.
	Spread func(channel, payload []byte) error

	// Others are the servers of the other nodes that are one server with this one; nil: there are none. FirstID is the
	// number before that of the first client: those of all nodes must differ then.
	Others  Others
	FirstID int64

	// AnswerRegion handles another node's AskRegionNodes, and must not block; nil: there are no regions.
	AnswerRegion func(request []byte) []byte

	// Delivery carries messages to those servers in order; nil: there are none.
	Delivery Delivery

	// Busy returns the error that commands get while a script has been running
	// for too long, or ""; nil: none ever does.
	Busy func() string
	// BusyShard reports whether that script runs on the given local replica, and the replica is a
	// primary. The leases of other shards can still be renewed. If it is nil, all shards are busy.
	BusyShard func(Group) bool
	// PartlyBusy, if set, reports whether some leases can be renewed during any such script. SELECT is
	// then allowed, because a holder that reconnects needs it.
	PartlyBusy func() bool

	// Routes reports, without waiting, whether Router passes commands on to the shards. If it is
	// nil, Router always does.
	Routes func() bool

	// NotSaved reports whether PING fails, as in Redis, because the last RDB file couldn't
	// be written (stop-writes-on-bgsave-error); nil: never.
	NotSaved func() bool
	// LazySync reports whether writes are answered before they are on stable storage (appendfsync); nil: they never are.
	LazySync func() bool
	// Flushed is called behind FLUSHALL, before its reply goes out; nil: it isn't.
	Flushed func()

	// Loading reports whether this node loads the data of a slot, or with -1 any data at
	// all, so that there is nothing to run commands on; nil: it never does.
	Loading func(slot int) bool
	// Joining reports whether this node has yet to join its cluster, and so does not know the
	// feature level. It may be nil.
	Joining func() bool

	// ClusterDown returns why the cluster refuses a command with keys of a slot although others of its kind are served, or "";
	// nil: it never does. It is called for each command. The slot may be AssignedSlot.
	ClusterDown func(slot int, use Use) string

	// Reader is called when a client says that it is going to read from replicas; nil: nobody wants to know.
	Reader func()

	// InRegions reports whether the database has regions; nil: it never has.
	InRegions func() bool

	// SharesWrites reports whether another region writes some keys, or all; nil: none ever does.
	SharesWrites func() bool

	// Parts are what commands without keys are about in cluster mode, where it must be set.
	Parts Parts
	// StandbyParts, if set, returns all shards while this node is one of slots.Map.Standbys, or anyway.
	StandbyParts func(anyway bool) ([]Part, string)

	// SpreadShard is Spread for SPUBLISH: to those of the other nodes whose clients can subscribe to channels of the slot.
	SpreadShard func(slot int, channel, payload []byte) error
	// Hears reports, without waiting, whether clients of this node can: it serves the slot or is a replica of who does; nil: all.
	Hears func(slot int) bool
	// StillHears is like Hears for the subscriptions that clients have already; nil: as Hears.
	StillHears func(slot int) bool

	// Writes, if set, can hold the writes of all clients.
	Writes WriteGate

	// Standing returns whether this server is a replica in its clients' eyes; nil: it never is. It is called for each command.
	Role func() Role

	// SaysReplica reports whether HELLO says that this server is a replica; nil: it never does. Others than by Standing may write to such a one.
	SaysReplica func() bool

	// Master returns the address of the master, while this server is a replica; nil: it never is.
	Master func() string

	// Applied returns how far this node has applied the log, in plain mode; nil: there is none.
	Applied func() uint64

	// Maintenance reports whether clients can be sent to another node when this one stops: see CLIENT MAINT_NOTIFICATIONS.
	// nil: never.
	Maintenance func() bool
	// CrossSlot reports whether commands may have keys in several slots of one group; nil: they may not.
	CrossSlot func() bool
	// CrossGroups returns what runs commands whose keys lie in several groups in cluster mode, nil if they are refused; nil: they are.
	CrossGroups func() Group

	// Source is where sessions that send SYNC get the state; nil: nowhere. ReplID is
	// what they get as the ID of its history, 40 hexadecimal digits.
	Source Source
	ReplID string
	// FileForm returns how files have hashes whose fields expire, and whether the operator has named a server that knows such fields; nil:
	// replicas that don't say what they can read are taken for such.
	FileForm func() (form rdb.Form, named bool)
	// ReplicaModules returns the modules that the operator has declared for Redis and Valkey
	// replicas, in lower case. It may be nil.
	ReplicaModules func() []string

	// Admit makes this server one of several, if it isn't yet, for a node that wants to belong to it, and returns its
	// port for other nodes and the cluster's ID; nil: other nodes come in no such way.
	Admit func(JoinRequest) (port int, cluster string, err error)

	// Missed has this server, which was alone, follow the one at an address for clients: that one misses a member here. nil: others
	// don't call.
	Missed func(host string, port int) error

	// OperatorTerms is what CLIENT OPERATOR-TERM is about; nil: there is no such thing.
	OperatorTerms OperatorTerms

	// OperatorReady hears from the operator that clients may be served: see quorate-await-operator. It may be nil.
	OperatorReady func()

	// OperatorAt connects with the server of another node, named by its ID or as redirections name it, for the operator: see
	// Server.ServeOperator. It returns nil for this node. The field is nil where clients never have to know nodes.
	OperatorAt func(node string) (net.Conn, error)

	// Replica returns a local replica of the slot's group for reads of a client that has said READONLY, or nil. nil: Router.Local.
	Replica func(slot int) Group
	// MigrateSlot moves the whole slot of keys that MIGRATE names, if that is how keys get to the server at an address. False: it isn't.
	// It may be nil.
	MigrateSlot func(ctx context.Context, slot int, host, port string) (done bool, problem string)
	// TargetTLS returns how MIGRATE speaks TLS with other servers, or nil: without. It may be nil itself.
	TargetTLS func() *tls.Config

	Logger hclog.Logger // nil: silent
}

// Use is what a command does with a slot.
type Use uint8

// The uses that cluster-require-full-coverage and the like distinguish.
const (
	Writes Use = iota
	Reads
	ShardMessages // SPUBLISH, SSUBSCRIBE and SUNSUBSCRIBE
	Waits         // a blocked command
)

// Observer is called for commands. Safe for concurrent use, and quick: it is
// called on the path of every command.
type Observer interface {
	// Commands reports n commands of a kind that were answered together after d,
	// which is what their client waited for each of them.
	Commands(spec *command.Spec, n int, d time.Duration, failed bool)
	// Failure reports an error of a command that wasn't reported as failed: it
	// ran, or was rejected and has not been reported at all.
	Failure(spec *command.Spec, ran bool)
}

// Limits bound what clients can take. They may change while the server runs.
// Sizes are in bytes; the names are those of redis.conf unless a comment says
// otherwise.
type Limits struct {
	MaxClients       atomic.Int64 // maxclients, default 10000; more are refused
	ProtoMaxBulkLen  atomic.Int64 // proto-max-bulk-len, default 512 MiB
	QueryBuffer      atomic.Int64 // client-query-buffer-limit, default 1 GiB: input and MULTI queue of one client
	IdleTimeout      atomic.Int64 // timeout in seconds, default 0: never
	TCPKeepAlive     atomic.Int64 // tcp-keepalive in seconds, default 300; 0: off
	OutputHard       atomic.Int64 // client-output-buffer-limit normal, hard; default 0: none
	OutputSoft       atomic.Int64 // the same, soft; default 0: none
	OutputSoftSecs   atomic.Int64 // seconds over the soft limit that are tolerated
	ReplicaHard      atomic.Int64 // client-output-buffer-limit replica, hard; default 256 MiB
	ReplicaSoft      atomic.Int64 // the same, soft; default 64 MiB
	ReplicaSoftSecs  atomic.Int64
	ReplicaPing      atomic.Int64 // repl-ping-replica-period in seconds, default 10
	PubSubHard       atomic.Int64 // client-output-buffer-limit pubsub, hard; default 32 MiB
	PubSubSoft       atomic.Int64 // the same, soft; default 8 MiB
	PubSubSoftSecs   atomic.Int64 // default 60
	ProtectedMode    atomic.Bool  // protected-mode, default on
	UnitOps          atomic.Int64 // not in Redis: commands in one unit at the most, default 1024
	UnitBytes        atomic.Int64 // not in Redis: bytes of arguments after which a unit is sent, default 512 KiB
	WriteStall       atomic.Int64 // not in Redis: seconds that a client may leave replies unread before it is closed, default 300; 0: for ever
	TotalInput       atomic.Int64 // not in Redis: the input buffers of all clients together, and separately their MULTI queues, watched keys and subscriptions; default 4 GiB; 0: unlimited
	ClientMemory     atomic.Int64 // maxmemory-clients; default 0: unlimited
	TotalOutput      atomic.Int64 // not in Redis: unread replies of all clients together, default 1 GiB; the largest are closed; 0: unlimited
	QueuedInput      atomic.Int64 // not in Redis: input of all clients whose command or output is blocked, default 1 GiB; the largest are closed; 0: unlimited
	ReplyBuffers     atomic.Int64 // not in Redis: reply buffers above 64 KiB of all clients together; others wait; default 0: unlimited
	LargeRequests    atomic.Int64 // not in Redis: requests above 1 MiB of all clients together, default 1 GiB; others wait; 0: unlimited
	LargeReplies     atomic.Int64 // not in Redis: the same for replies, default 256 MiB
	OnceTTL          atomic.Int64 // not in Redis: milliseconds for which the reply to a ONCE is kept, default an hour
	OnceMemory       atomic.Int64 // not in Redis: bytes that those of a group may take, default 64 MiB
	UnauthenticatedQ atomic.Int64 // not in 7.0: input of a client that must authenticate first, default 1 MiB
}

// NewLimits returns the defaults.
func NewLimits() *Limits {
	l := &Limits{}
	l.MaxClients.Store(10000)
	l.ProtoMaxBulkLen.Store(512 << 20)
	l.QueryBuffer.Store(1 << 30)
	l.OnceTTL.Store(3600_000)
	l.OnceMemory.Store(64 << 20)
	l.TCPKeepAlive.Store(300)
	l.ReplicaHard.Store(256 << 20)
	l.ReplicaSoft.Store(64 << 20)
	l.ReplicaSoftSecs.Store(60)
	l.ReplicaPing.Store(10)
	l.PubSubHard.Store(32 << 20)
	l.PubSubSoft.Store(8 << 20)
	l.PubSubSoftSecs.Store(60)
	l.ProtectedMode.Store(true)
	l.UnitOps.Store(knob.BatchOps.Of64(1024))
	l.UnitBytes.Store(knob.BatchBytes.Of64(512 << 10))
	l.WriteStall.Store(300)
	l.TotalInput.Store(4 << 30)
	l.TotalOutput.Store(1 << 30)
	l.QueuedInput.Store(1 << 30)
	l.LargeRequests.Store(1 << 30)
	l.LargeReplies.Store(knob.LargeReplies.Of64(256 << 20))
	l.UnauthenticatedQ.Store(1 << 20)
	return l
}
