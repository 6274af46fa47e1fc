package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/internal/ticks"
	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/forward"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/delivery"
	"github.com/quorate/quorate/node/internal/membership"
	"github.com/quorate/quorate/node/internal/migration"
	"github.com/quorate/quorate/node/internal/placement"
	"github.com/quorate/quorate/node/internal/storage"
	"github.com/quorate/quorate/node/lending"
	"github.com/quorate/quorate/node/offline"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/store/wal"
)

// Node is one process's part of a cluster: the core, its replicas, and parts that don't know it. Methods are safe for concurrent use.
type Node struct {
	core     core.MapWriter
	lock     *os.File
	replicas *core.Replicas
	leaders  *core.Leaders
	swaps    migration.Swaps
	delivery *delivery.Hub

	departures membership.Departures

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
	if err := membership.FinishJoining(o.Dir); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	if _, err := offline.FinishLocked(o.Dir, nil); err != nil {
		return nil, errors.Join(fmt.Errorf("resume the recovery: %w", err), lock.Close())
	}
	if err = storage.RetryWhileDiskFull(func() error { return n.core.LoadIdentity(mode) }); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	if n.core.Options.Files == nil {
		n.core.Disk = store.NewDisk(o.Dir, o.DiskLimit, o.MinFree, o.Fatal, o.OnSync, n.reportRoom)
	}
	if n.core.CurrentCluster() != "" && !o.Cluster { // it has taken in others, or joined them
		if err := n.core.CompletePeerOptions(); err != nil {
			return nil, errors.Join(fmt.Errorf("the data in %s belongs to a node of a multi-node server: %w", o.Dir, err), lock.Close())
		}
	}
	n.Memory.NoteInitialReplicas()
	n.core.Initialize(func(m *slots.Map) {
		n.Slots.ObserveMap(m)
		n.Settings.NotifyUsers(m)
		n.Settings.WakeSettings()
		n.core.Wake()
		n.Router.NotifyMoved()
	})
	if n.core.Clustered() {
		if err := storage.RetryWhileDiskFull(lifecycle{n}.OpenMux); err != nil {
			n.Startup.FinishOpening(nil)
			return nil, errors.Join(err, n.Close())
		}
	}
	n.Startup.BeginLoad(core.StartupLoad)
	// Both owned by Node. They stop when all is loaded, or n.stop closes; Close waits.
	n.core.Spawn(n.openFiles)
	n.core.Spawn(n.Startup.ReportProgress)
	if n.core.ClusterMode() && !o.Witness {
		n.core.Spawn(func() {
			n.Join.FinishMeeting()
			n.departures.FinishDeparture()
		})
	}
	return n, nil
}

// reportRoom logs that the disk is too full for writes, or no longer.
func (n *Node) reportRoom(full bool, free int64) {
	if full {
		n.core.Log.Warn("writes are refused: free disk space is below quorate-min-free-bytes", "free", free)
		return
	}
	n.core.Log.Info("there is enough free disk space again", "free", free)
}

// PlainReplica returns this node's replica of the one group of plain mode, that of a witness, too; nil before it is open.
func (n *Node) PlainReplica() *store.Replica { return n.core.Replica(core.PlainGroup) }

// Disk returns the watch over the data directory, nil in a simulation.
func (n *Node) Disk() *store.Disk { return n.core.Disk }

// Log returns the node's logger.
func (n *Node) Log() hclog.Logger { return n.core.Log }

// openFiles opens what the node has on its disk and reports through Loading.opened.
func (n *Node) openFiles() {
	defer n.Startup.EndLoad(core.StartupLoad)
	if err := n.openAll(); err == nil && n.core.Clustered() {
		n.Startup.AwaitReplicas()
	} else if err == nil && !n.core.Stopping() {
		n.awaitPlain()
		n.core.Spawn(n.beginShards)
	}
}

// openAll opens the files, reports that, and returns the error if it couldn't.
func (n *Node) openAll() error {
	err := n.openState()
	if n.core.Stopping() {
		err = nil // that is why
	}
	n.Startup.FinishOpening(err)
	return err
}

func (n *Node) openState() error {
	if n.core.Disk != nil {
		for _, step := range []func() error{n.replicas.OpenLog, n.Replication.FinishAlone, n.replicas.CheckFiles} { // each may write the identity
			err := step()
			for errors.Is(err, unix.ENOSPC) && !n.core.Stopping() {
				n.replicas.AwaitSpace("this node cannot start: the disk is full", err)
				err = step()
			}
			if err != nil {
				return err
			}
		}
	}
	if n.core.Clustered() {
		return n.openCluster()
	}
	return n.openPlain()
}

// Opened waits until the node has opened its files, in plain mode all of the snapshot
// included, and returns the error if it couldn't. False means that ctx ended first.
func (n *Node) Opened(ctx context.Context) (bool, error) { return n.Startup.AwaitOpened(ctx) }

func (n *Node) openCluster() error {
	if id := n.core.Identity(); id.Successor != nil {
		n.core.Spawn(func() { n.Replication.RevokeTakeover(*id.Successor) }) // owned by Node; stops when n.stop closes
	} else if id.Cluster != "" {
		if err := n.replicas.OpenControl(); err != nil {
			return err
		}
	}
	lifecycle{n}.BeginClustered()
	return nil
}

// Close stops all replicas and leaves. Call HandOver first to spare the others
// an election.
func (n *Node) Close() error {
	if !n.core.EndTasks() {
		return nil
	}
	successor := n.Replication.FindSuccessor()
	var errs []error
	for _, g := range n.Groups() {
		errs = append(errs, g.Close())
	}
	n.Replication.PermitTakeover(successor)
	if w := n.core.WitnessReplica(); w != nil {
		errs = append(errs, w.Close())
	}
	if c := n.Control(); c != nil {
		errs = append(errs, c.Close())
	}
	n.Placement.CloseSnapshots()
	n.Files.CloseExports()
	if n.core.Clustered() && n.core.Mux != nil {
		errs = append(errs, n.core.Mux.Close())
	}
	if w := n.replicas.SharedLog(); w != nil {
		errs = append(errs, w.Close())
	}
	if n.core.Disk != nil {
		n.core.Disk.Close()
	}
	return errors.Join(append(errs, n.lock.Close())...)
}

// Ready waits until the node can answer clients: in plain mode until it has
// applied its log and elected itself, in cluster mode at once, since others may
// serve what this node can't yet. False means that ctx ended first.
func (n *Node) Ready(ctx context.Context) bool {
	for !n.core.Clustered() && n.Startup.Loading() {
		if !retry.Sleep(ctx, 2*time.Millisecond) {
			return !n.Startup.Loading()
		}
	}
	return true
}

// PeerConnections returns how many connections there are from and to other nodes.
func (n *Node) PeerConnections() int {
	if !n.Startup.IsOpen() || !n.core.Clustered() {
		return 0
	}
	return n.core.Mux.Connections()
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

// Releases returns how many nodes run which release, "" while that isn't known. Nodes of the first release don't say theirs.
func (n *Node) Releases() string {
	if !n.core.Clustered() {
		return placement.ReleaseCounts{n.core.Options.Release: 1}.String()
	}
	return n.Placement.Releases()
}

// SetFsync changes appendfsync while the node runs. After an error the policy is
// what it was, or the log has failed and the node with it. The log in bolt files is
// always synced.
func (n *Node) SetFsync(p wal.Sync) error { return n.replicas.SetFsync(p) }
