package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/quorate/quorate/internal/ticks"
	"github.com/quorate/quorate/node/offline"

	"github.com/quorate/quorate/node/datadir"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/forward"
	"github.com/quorate/quorate/node/internal/delivery"
	"github.com/quorate/quorate/node/lending"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/store/wal"
	"github.com/quorate/quorate/transport/peer"
)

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

// Node is one process's part of a cluster: the core, its replicas, and parts that don't know it. Methods are safe for concurrent use.
type Node struct {
	core     mapWriter
	lock     *os.File
	replicas *replicas
	leaders  *leaders
	swaps    swaps
	delivery *delivery.Hub

	departures departures

	// Pace slows down periodic checks while nodes, leaders and the slot map do not change.
	Pace *ticks.Pace

	// Each has its own state, and its own methods for other packages.
	Messages    Messages
	Forwarder   *forward.Forwarder
	Lending     *lending.Coordinator
	Addresses   Addresses
	Security    LinkSecurity
	Bootstrap   Bootstrap
	Join        Join
	Removal     Removal
	Replacement Replacement
	Replication Replication
	Placement   Placement
	Health      Health
	Leadership  Leadership
	Reads       Reads
	Settings    Settings
	PubSub      PubSub
	Moves       Moves
	Slots       Slots
	Repair      Repair
	Files       Files
	Router      Router
	Startup     Loading
	Status      Status
	Memory      Memory
	Clock       Clock

	OperatorTerms OperatorTerms
}

// Open starts a node and returns while it loads its state: see Opened. In plain mode
// it serves as soon as it has applied its log and elected itself; in cluster mode it forms or joins its
// cluster in the background.
func Open(o Options) (*Node, error) {
	if o.NodeTimeout == 0 {
		o.NodeTimeout = 2 * time.Second
	}
	if o.LogStore == "" {
		o.LogStore = datadir.LogShared
	}
	if o.Plain && o.InitialGroups == 0 {
		o.InitialGroups = 1
	}
	if o.Witness && (!o.Cluster || !o.Plain || len(o.Join) == 0) {
		return nil, errors.New("a witness joins a server in plain mode and needs the address of one of its nodes")
	}
	if len(o.Join) > 0 {
		o.InitialNodes = append(slices.Clone(o.Join), o.Self) // where it looks for them, and for itself
	}
	if len(o.InitialNodes) == 0 {
		o.InitialNodes = []Address{o.Self} // alone
	}
	mode := "plain"
	if o.Cluster && !o.Plain {
		mode = "cluster"
	}
	lock, err := o.Lock, error(nil)
	if lock == nil {
		if lock, err = datadir.LockDir(o.Dir); err != nil {
			return nil, err
		}
	}
	n := newNode(o)
	n.lock = lock
	n.Pace.Stir() // others may have to hear of this node soon, or this one of them
	if err := finishJoining(o.Dir); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	if _, err := offline.FinishLocked(o.Dir, nil); err != nil {
		return nil, errors.Join(fmt.Errorf("resume the recovery: %w", err), lock.Close())
	}
	if err = withRoom(func() error { return n.core.loadIdentity(mode) }); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	if n.core.opt.Files == nil {
		n.core.disk = store.NewDisk(o.Dir, o.DiskLimit, o.MinFree, o.Fatal, o.OnSync, n.reportRoom)
	}
	if n.core.clusterNow() != "" && !o.Cluster { // it has taken in others, or joined them
		if err := n.core.meet(); err != nil {
			return nil, errors.Join(fmt.Errorf("the data in %s belongs to a node of a multi-node server: %w", o.Dir, err), lock.Close())
		}
	}
	n.Memory.noteInitialReplicas()
	n.core.initialize(func(m *slots.Map) {
		n.Slots.observeMap(m)
		n.Settings.notifyUsers(m)
		n.Settings.wakeSettings()
		n.core.poke()
		n.Router.moved()
	})
	if n.core.clustered() {
		if err := withRoom(lifecycle{n}.openMux); err != nil {
			n.Startup.finishOpening(nil)
			return nil, errors.Join(err, n.Close())
		}
	}
	n.Startup.begin(startUp)
	// Both owned by Node. They stop when all is loaded, or n.stop closes; Close waits.
	n.core.spawn(n.openFiles)
	n.core.spawn(n.Startup.reportProgress)
	if n.core.clusterMode() && !o.Witness {
		n.core.spawn(func() {
			n.Join.finishMeeting()
			n.departures.finish()
		})
	}
	return n, nil
}

// reportRoom logs that the disk is too full for writes, or no longer.
func (n *Node) reportRoom(full bool, free int64) {
	if full {
		n.core.log.Warn("writes are refused: free disk space is below quorate-min-free-bytes", "free", free)
		return
	}
	n.core.log.Info("there is enough free disk space again", "free", free)
}

// PlainReplica returns this node's replica of the one group of plain mode, that of a witness, too; nil before it is open.
func (n *Node) PlainReplica() *store.Replica { return n.core.replica(plainGroup) }

// Disk returns the watch over the data directory, nil in a simulation.
func (n *Node) Disk() *store.Disk { return n.core.disk }

// Log returns the node's logger.
func (n *Node) Log() hclog.Logger { return n.core.log }

// openFiles opens what the node has on its disk and reports through Loading.opened.
func (n *Node) openFiles() {
	defer n.Startup.end(startUp)
	if err := n.openAll(); err == nil && n.core.clustered() {
		n.Startup.awaitReplicas()
	} else if err == nil && !n.core.stopping() {
		n.awaitPlain()
		n.core.spawn(n.beginShards)
	}
}

// openAll opens the files, reports that, and returns the error if it couldn't.
func (n *Node) openAll() error {
	err := n.openState()
	if n.core.stopping() {
		err = nil // that is why
	}
	n.Startup.finishOpening(err)
	return err
}

func (n *Node) openState() error {
	if n.core.disk != nil {
		for _, step := range []func() error{n.replicas.openLog, n.Replication.finishAlone, n.replicas.check} { // each may write the identity
			err := step()
			for errors.Is(err, unix.ENOSPC) && !n.core.stopping() {
				n.replicas.awaitRoom("this node cannot start: the disk is full", err)
				err = step()
			}
			if err != nil {
				return err
			}
		}
	}
	if n.core.clustered() {
		return n.openCluster()
	}
	return n.openPlain()
}

// Opened waits until the node has opened its files, in plain mode all of the snapshot
// included, and returns the error if it couldn't. False means that ctx ended first.
func (n *Node) Opened(ctx context.Context) (bool, error) { return n.Startup.awaitOpened(ctx) }

func (n *Node) openCluster() error {
	if id := n.core.identity(); id.Successor != nil {
		n.core.spawn(func() { n.Replication.reclaim(*id.Successor) }) // owned by Node; stops when n.stop closes
	} else if id.Cluster != "" {
		if err := n.replicas.openControl(); err != nil {
			return err
		}
	}
	lifecycle{n}.beginClustered()
	return nil
}

// Close stops all replicas and leaves. Call HandOver first to spare the others
// an election.
func (n *Node) Close() error {
	if !n.core.end() {
		return nil
	}
	successor := n.Replication.findSuccessor()
	var errs []error
	for _, g := range n.Groups() {
		errs = append(errs, g.Close())
	}
	n.Replication.entrust(successor)
	if w := n.core.witnessReplica(); w != nil {
		errs = append(errs, w.Close())
	}
	if c := n.Control(); c != nil {
		errs = append(errs, c.Close())
	}
	n.Placement.closeSnapshots()
	n.Files.closeExports()
	if n.core.clustered() && n.core.mux != nil {
		errs = append(errs, n.core.mux.Close())
	}
	if w := n.replicas.sharedLog(); w != nil {
		errs = append(errs, w.Close())
	}
	if n.core.disk != nil {
		n.core.disk.Close()
	}
	return errors.Join(append(errs, n.lock.Close())...)
}

// Ready waits until the node can answer clients: in plain mode until it has
// applied its log and elected itself, in cluster mode at once, since others may
// serve what this node can't yet. False means that ctx ended first.
func (n *Node) Ready(ctx context.Context) bool {
	for !n.core.clustered() && n.Startup.Loading() {
		select {
		case <-ctx.Done():
			return !n.Startup.Loading()
		case <-time.After(2 * time.Millisecond):
		}
	}
	return true
}

// PeerConnections returns how many connections there are from and to other nodes.
func (n *Node) PeerConnections() int {
	if !n.Startup.isOpen() || !n.core.clustered() {
		return 0
	}
	return n.core.mux.Connections()
}

// ID returns the node's ID, 40 hexadecimal digits. The ID changes when the node discards its data
// to join another cluster.
func (n *Node) ID() string { return n.core.ID() }

// Self returns the node's description as it advertises it to other nodes.
func (n *Node) Self() slots.Node { return n.core.Self() }

// Map returns the newest committed slot map that this node knows. It is empty on a standalone node.
func (n *Node) Map() *slots.Map { return n.core.Map() }

// Level returns the active feature level.
func (n *Node) Level() rules.Level { return n.core.Level() }

// HighestLevel returns the highest feature level that this node accepts.
func (n *Node) HighestLevel() rules.Level { return n.core.HighestLevel() }

// Groups returns the local replicas of shards, by group ID. The caller must not modify the map.
func (n *Node) Groups() map[uint32]*store.Group { return n.core.Groups() }

// Control returns the local replica of the control group, or nil.
func (n *Node) Control() *store.Replica { return n.core.Control() }

// WhenClustered calls f once the node is no longer standalone, which may be immediately.
func (n *Node) WhenClustered(f func()) { n.core.WhenClustered(f) }

// WroteBeside reports whether the RDB file that starts with head was written by another server
// whose data directory has the same parent as this one.
func (n *Node) WroteBeside(head []byte) bool { return n.Files.WroteBeside(head) }
