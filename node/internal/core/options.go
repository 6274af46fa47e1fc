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

// Address names a node by its client address and its port for other nodes.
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
	Dir     string   // data directory; the node keeps everything below it
	Lock    *os.File // on Dir, if it is taken already: see FindPlace
	Self    Address  // what others get, unless Announced, InitialNodes or HostFor say better
	Cluster bool     // several nodes from the start, or hash slots that clients see
	// Plain, with Cluster, has several nodes look like one server of Redis's plain mode: see package forward.
	Plain bool
	// Meet completes the options of a node alone in plain mode when it is about to have links with others: Self, Network,
	// Protection, and what the node is called. It is called before any of them is used, and again if that came to nothing.
	// nil: it stays alone.
	Meet func(*Options) error
	// CallMissed calls a member at its address for clients, where a new server may have begun, and says where this node is. nil: nobody is
	// called there.
	CallMissed func(ctx context.Context, member, self slots.Node) error
	// Announced returns what the operator has this node called, with zero fields where nothing is said. nil: nothing.
	Announced func() slots.Node
	// HostFor returns the host by which the node at an address, "host:port", reaches this one, "" if that isn't
	// known. nil: Self.Host.
	HostFor func(addr string) string
	// Endpoint returns what clients are sent to: see slots.Node.Endpoint. nil: addresses.
	Endpoint func() string
	// InitialNodes are the nodes that form a new cluster, this one among them.
	// A node that has them belongs to no cluster before they all answered. None: this node alone.
	InitialNodes []Address
	// Join has members of a cluster that this node is to belong to, of which any will do. It waits for one and forms no cluster
	// itself. InitialNodes are nothing then.
	Join []Address
	// Witness has the node vote in plain mode without serving data: see witness.go. It needs Join.
	Witness bool
	// KeepsNoData reports whether a server is to be a witness now: see witness_role.go. nil: never.
	KeepsNoData func() bool
	// InitialGroups is the number of groups of a new cluster; 0: one per node, or one in plain mode.
	InitialGroups int
	// Seed is what a node in plain mode begins with that has no state yet.
	Seed        Seed
	Databases   int
	Fsync       wal.Sync      // when the log is made durable
	LogStore    string        // "shared": one log for all groups; "boltdb": one file a group
	Timeout     time.Duration // pace of elections: see store.ReplicaOptions; 0: the default
	NodeTimeout time.Duration // after which a node whose process has ended is marked as failed; 0: 2 s
	// ReplaceWithin returns in what time a leader is replaced that is silent: see silence.go. nil, or less than some times Timeout: that.
	ReplaceWithin func() time.Duration
	// SpreadAfter is after what time a node that is back gets the groups again that it has led: see leader_return.go. nil or 0: at once.
	SpreadAfter func() time.Duration
	// Lease returns for how long a leader answers reads alone; nil or 0: it asks the others for each.
	Lease func() time.Duration
	Clock func() time.Duration // for that; nil: the system's monotonic clock
	// ReplaceAfter is how long a node may be away until others get its replicas; nil or 0: for ever.
	ReplaceAfter func() time.Duration
	// CompareEvery is how often the replicas of a group are compared; nil or 0: never.
	CompareEvery func() time.Duration
	// SlowDisk is from which time for a write of the log a leader looks for a node with a faster disk; nil or 0: never.
	SlowDisk func() time.Duration
	// Evens reports whether replicas move to nodes that have fewer; nil: they do.
	Evens   func() bool
	Group   func(*store.GroupOptions) // adjusts the options of every data group
	Release string                    // of this build
	// EndsRemoved reports whether the process ends once this node was removed: then Removal.MemberRemoved says when. nil: it goes on.
	EndsRemoved func() bool
	MaxLevel    func() rules.Level                                 // highest feature level that the operator allows; nil or 0: the newest
	Limits      func() map[string]int                              // thresholds of compact encodings that leaders put in force
	Network     peer.Network                                       // nil: TCP
	Files       OpenFiles                                          // nil: on disk; a simulation passes its own
	DiskLimit   time.Duration                                      // how long the disk may take for one operation
	MinFree     int64                                              // bytes that must stay free on the disk
	OnSync      func(time.Duration)                                // gets the time that each log write took
	Tracker     fsm.Tracker                                        // gets the changed keys; may be nil
	OnEvent     func(class byte, event string, db int, key []byte) // keyspace events of groups that this node leads
	Listening   func() bool                                        // whether OnEvent has to be called for anything; not nil with OnEvent
	WantsEvent  func(class byte) bool                              // whether OnEvent has to be called; not nil with OnEvent
	Notifies    func() bool                                        // whether OnEventAway has to be called for anything; nil: it hasn't
	OnEventAway func(class byte, event string, db int, key []byte, // the same for nodes without a replica of the group
		send func(channel, payload []byte))
	// Clients are this node's subscribers and tracking clients, in plain mode; nil: it has none.
	Clients Clients
	// StrictPipelines reports whether pipelines keep their order between keys; nil: they do not.
	StrictPipelines func() bool
	OnMove          func()                           // slots or leaderships may have left this node; must not block
	OnUsers         func(u slots.Users)              // the users of ACL were changed; must not block
	OnMessage       func(channel, payload []byte)    // a message published on another node
	OnShardMessage  func(channel, payload []byte)    // the same of SPUBLISH
	OnServer        func(req []byte) ([]byte, error) // the server of another node asks this one's: transport.Server.Answer
	OnForwarded     func(u *fsm.Unit, from string)   // this node has run a unit of another one's client, whose address it gets; may be nil
	ErrorReply      func(error) string               // the reply to a command for which its group has returned an error
	Protection      Protection                       // of the links between nodes
	Fatal           func(error)                      // must not return
	Logger          hclog.Logger
}

// OpenFiles opens the files of a group's replica.
type OpenFiles func(group uint32, dir string) (*store.Files, error)

// Protection is how a node and others prove that they belong to the cluster.
type Protection struct {
	Secret string // masterauth, as of the start; see SetSecret
	// Certificates are for TLS between nodes; nil: none. The hosts of members needn't be among its names.
	Certificates *peer.Certificates
}

// Seed names files of Redis's with which a node in plain mode begins as long as no client has
// written to it. The first that is there counts; none: it begins empty. The node's own files don't
// count: they have nothing that it hasn't.
type Seed struct {
	AOF       aof.Dir // zero: not looked at
	Truncated bool    // the last file of AOF may end in the middle of a command
	RDB       string  // "": not looked at
}
