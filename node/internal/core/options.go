package core

import (
	"context"
	"net"
	"os"
	"strconv"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/aof"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/store/wal"
	"github.com/quorate/quorate/transport/peer"
)

// Address is a node's host with its client and peer ports.
type Address struct {
	Host           string
	Port, PeerPort int
}

// Addr returns the address for clients.
func (a Address) Addr() string { return net.JoinHostPort(a.Host, strconv.Itoa(a.Port)) }

// PeerAddr returns the address for other nodes.
func (a Address) PeerAddr() string { return net.JoinHostPort(a.Host, strconv.Itoa(a.PeerPort)) }

// Options configure a node.
type Options struct {
	// The data directory, which holds all of the node's files.
	Dir string
	// The lock on Dir, if the caller already holds it. See node.FindPlace.
	Lock *os.File
	// The advertised address, unless Announced, InitialNodes or HostFor override it.
	Self Address
	// Start clustered. Without Plain, clients see hash slots.
	Cluster bool
	// Plain, together with Cluster, makes all nodes appear as one non-cluster Redis server. See
	// package forward.
	Plain bool
	// Meet fills in Self, Network, Protection and the advertised address when a standalone node is
	// about to connect to peers. It is called before they are used, and again if the attempt fails.
	// If it is nil, the node stays standalone.
	Meet func(*Options) error
	// CallMissed contacts the client address of a missing member, where a new server may have
	// started, and passes on this node's address. It may be nil.
	CallMissed func(ctx context.Context, member, self slots.Node) error
	// Announced returns the values of the announce directives, with zero fields for those that are
	// not set. It may be nil.
	Announced func() slots.Node
	// HostFor returns the host at which the peer at addr ("host:port") can reach this node, or ""
	// if unknown. If it is nil, Self.Host is used.
	HostFor func(addr string) string
	// Endpoint returns the preferred endpoint type for redirects (see slots.Node.Endpoint). If it
	// is nil, addresses are used.
	Endpoint func() string
	// InitialNodes lists the nodes that form a new cluster, including this one. The cluster forms
	// only when all have responded. An empty list means this node alone.
	InitialNodes []Address
	// Join lists members of an existing cluster. The node waits until it can join through any of
	// them, and never forms a cluster itself. InitialNodes is then ignored.
	Join []Address
	// Witness makes the node vote in plain mode without serving data. It requires Join.
	Witness bool
	// KeepsNoData reports whether the server should currently act as a witness. Nil means never.
	KeepsNoData func() bool
	// InitialGroups is the number of shards of a new cluster. Zero means one per node, or one in
	// plain mode.
	InitialGroups int
	// Independent reports whether a standalone node is known to be a server of its own, and not a
	// replica that has yet to join. Until then, it does not create its initial shards. Nil means
	// always.
	Independent func() bool
	// Seed names the files from which a new plain-mode node loads its initial data.
	Seed      Seed
	Databases int
	// When the log is synced.
	Fsync wal.Sync
	// "shared" for one log for all groups, or "boltdb" for one file per group.
	LogStore string
	// The election timeout (see store.ReplicaOptions). Zero means the default.
	Timeout time.Duration
	// Time after which an exited node is marked as failed. Zero means 2 s.
	NodeTimeout time.Duration
	// ReplaceWithin returns the time within which a silent leader is replaced (see timeouts.go). A
	// small multiple of Timeout is the minimum and the default.
	ReplaceWithin func() time.Duration
	// SpreadAfter returns how long a returning node must be up before it gets its leaderships back.
	// Nil or zero means immediately.
	SpreadAfter func() time.Duration
	// Lease returns the duration of a leader's read lease. With nil or zero, each read contacts a
	// majority.
	Lease func() time.Duration
	// The clock for read leases. Nil means the system's monotonic clock.
	Clock func() time.Duration
	// ReplaceAfter returns how long a node may be down before its replicas are reassigned. Nil or
	// zero means forever.
	ReplaceAfter func() time.Duration
	// CompareEvery returns the interval between replica comparisons. Nil or zero disables them.
	CompareEvery func() time.Duration
	// SlowDisk returns the log write latency from which a leader looks for a node with a faster
	// disk. Nil or zero disables that.
	SlowDisk func() time.Duration
	// Evens reports whether replicas are rebalanced to nodes that have fewer. Nil means true.
	Evens func() bool
	// Adjusts the options of every shard.
	Group func(*store.GroupOptions)
	// The version of this build.
	Release string
	// EndsRemoved reports whether the process should exit once the node is removed, which
	// Removal.MemberRemoved then signals. Nil means false.
	EndsRemoved func() bool
	// OnLeaving is called in plain mode when this node is being removed and is not the primary, and
	// again when it has been removed, unless it is resetting itself. It must not block, and may be nil.
	OnLeaving func()
	// Caps the feature level. Nil or zero means the newest.
	MaxLevel func() rules.Level
	// Returns the thresholds of compact encodings, which leaders apply.
	Limits func() map[string]int
	// Nil means TCP.
	Network peer.Network
	// Nil means files on disk. Simulations replace it.
	Files OpenFiles
	// Timeout of one disk operation.
	DiskLimit time.Duration
	// Bytes that must stay free on the disk.
	MinFree int64
	// FileCopies returns how many copies of its data the node keeps in RDB and append-only files. Nil
	// means none.
	FileCopies func() int
	// Receives the duration of each log write.
	OnSync func(time.Duration)
	// Receives the changed keys, for CLIENT TRACKING. It may be nil.
	Tracker fsm.Tracker
	// Receives keyspace events for this node's own subscribers. In cluster mode, these are the
	// events of the shards that this node leads.
	OnEvent func(class byte, event string, db int, key []byte)
	// Reports whether OnEvent wants any events. Required with OnEvent.
	Listening func() bool
	// Reports whether OnEvent wants a class of events. Required with OnEvent.
	WantsEvent func(class byte) bool
	// Reports whether OnEventAway wants any events. Required with Clients.
	Notifies func() bool
	// Turns a keyspace event into Pub/Sub messages and passes them to send, so that other nodes can
	// deliver them in plain mode. From rules.OrderedMessages on, a node with peers uses it instead
	// of OnEvent for its own subscribers too.
	OnEventAway func(class byte, event string, db int, key []byte,
		send func(channel, payload []byte))
	// Clients holds this node's subscribers and tracking clients in plain mode. It may be nil.
	Clients Clients
	// StrictPipelines reports whether pipelines keep their order between keys. Nil means false.
	StrictPipelines func() bool
	// Called when slots or leaderships may have left this node. It must not block.
	OnMove func()
	// Called when the ACL users change. It must not block.
	OnUsers func(u slots.Users)
	// Receives PUBLISH messages from other nodes.
	OnMessage func(channel, payload []byte)
	// Receives SPUBLISH messages from other nodes.
	OnShardMessage func(channel, payload []byte)
	// Handles requests from other nodes' servers. See transport.Server.Answer.
	OnServer func(req []byte) ([]byte, error)
	// Called after running a forwarded batch, with the forwarding node's address. It may be nil.
	OnForwarded func(u *fsm.Unit, from string)
	// Converts a shard's error to a reply.
	ErrorReply func(error) string
	// Authenticates peer connections.
	Protection Protection
	// Handles a fatal error. It must not return.
	Fatal  func(error)
	Logger hclog.Logger
}

// OpenFiles opens the files of a group's replica.
type OpenFiles func(group uint32, dir string) (*store.Files, error)

// Protection holds the credentials with which nodes authenticate each other.
type Protection struct {
	Secret string // The value of masterauth at startup. See LinkSecurity.SetSecret.
	// Certificates enables TLS between nodes, and may be nil. Its names need not include the
	// members' hosts.
	Certificates *peer.Certificates
}

// Seed names Redis files that a plain-mode node loads as its initial data, as long as no client has
// written to it. The first one that exists is used. Files that the node wrote itself are ignored,
// because they contain nothing new.
type Seed struct {
	AOF       aof.Dir // Ignored if zero.
	Truncated bool    // The last file of AOF may end in the middle of a command.
	RDB       string  // Ignored if empty.

	SkipUnsupported bool // Unsupported keys and commands are omitted, instead of failing the start.
}

// Clients are the clients of a node that receive messages. Safe for concurrent use.
type Clients interface {
	// Deliver queues a published message for this node's subscribers, and returns their number.
	Deliver(shard bool, channel, payload []byte) int64
	// DeliverEvent does the same for a keyspace event.
	DeliverEvent(channel, payload []byte)
	// Execute runs a request of Messages.Request and returns its result.
	Execute(request []byte) int64
	// Published reports a script's or transaction's PUBLISH, at the node that answers it.
	Published(channel, payload []byte)
	// HasListeners reports whether a client subscribes to something or tracks keys.
	HasListeners() bool
	// DisconnectListeners closes the connections of those clients.
	DisconnectListeners(reason string)
}
