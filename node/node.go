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
	"github.com/quorate/quorate/node/internal/eviction"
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

// Node is one process's membership in a cluster. It assembles the parts in its fields, which do not
// refer back to it. Its methods are safe for concurrent use.
type Node struct {
	core      core.MapWriter
	lock      *os.File
	replicas  *core.Replicas
	leaders   *core.Leaders
	evictions *eviction.Coordinator
	swaps     migration.Swaps
	delivery  *delivery.Hub

	departures membership.Departures

	// Pace slows down periodic checks while nodes, leaders and the slot map do not change.
	Pace *ticks.Pace

	// Each part owns its state and has its own API.
	Messages    Messages
	Forwarder   *forward.Forwarder
	Lending     *lending.Coordinator
	Captures    *Captures
	Restores    *Restores
	Queries     *Queries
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
	Halts       *Halts
	Files       Files
	Router      Router
	Startup     Loading
	Status      Status
	Memory      Memory
	Clock       Clock

	OperatorTerms OperatorTerms
}

// Open starts a node and returns while it is still loading its state (see Opened). A standalone
// node serves as soon as it has replayed its log and elected itself. A clustered node forms or
// joins its cluster in the background.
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
		// Discovery looks for the members and for this node's own entry.
		o.InitialNodes = append(slices.Clone(o.Join), o.Self)
	}
	if len(o.InitialNodes) == 0 {
		o.InitialNodes = []Address{o.Self}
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
	n.Pace.Stir() // Check frequently at first, so that the nodes find each other soon.
	if err := membership.FinishJoining(o.Dir); err != nil {
		return nil, errors.Join(err, unlock(lock))
	}
	if _, err := offline.FinishLocked(o.Dir, nil); err != nil {
		return nil, errors.Join(fmt.Errorf("resume the recovery: %w", err), unlock(lock))
	}
	if err = storage.RetryWhileDiskFull(func() error { return n.core.LoadIdentity(mode) }); err != nil {
		return nil, errors.Join(err, unlock(lock))
	}
	if n.core.Options.Files == nil {
		n.core.Disk = store.NewDisk(o.Dir, o.DiskLimit, o.MinFree, o.Fatal, o.OnSync, n.reportRoom)
	}
	if n.core.CurrentCluster() != "" && !o.Cluster { // The node became clustered at run time.
		if err := n.core.CompletePeerOptions(); err != nil {
			return nil, errors.Join(fmt.Errorf("the data in %s belongs to a node of a multi-node server: %w", o.Dir, err), unlock(lock))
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
	// These goroutines exit when loading is complete or the node stops.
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

// reportRoom logs when the disk becomes too full for writes, and when it recovers.
func (n *Node) reportRoom(full bool, free int64) {
	if full {
		n.core.Log.Warn("writes are refused: free disk space is below quorate-min-free-bytes", "free", free)
		return
	}
	n.core.Log.Info("there is enough free disk space again", "free", free)
}

// PlainReplica returns the local replica of the first shard, which may be a witness, or nil if it
// is not open.
func (n *Node) PlainReplica() *store.Replica { return n.core.Replica(core.PlainGroup) }

// Disk returns the monitor of the data directory, or nil in a simulation.
func (n *Node) Disk() *store.Disk { return n.core.Disk }

// Log returns the node's logger.
func (n *Node) Log() hclog.Logger { return n.core.Log }

// openFiles opens the node's files and tracks the initial load.
func (n *Node) openFiles() {
	defer n.Startup.EndLoad(core.StartupLoad)
	err := n.prepareFiles()
	if err == nil && n.core.Clustered() {
		if err = n.openControl(); err == nil {
			defer n.replicas.OpenAhead()()
			lifecycle{n}.BeginClustered()
		}
	} else if err == nil {
		err = n.openPlain()
	}
	if n.core.Stopping() {
		err = nil // Shutdown caused the error.
	}
	if n.Startup.FinishOpening(err); err == nil && n.core.Clustered() {
		n.Startup.AwaitReplicas()
	} else if err == nil && !n.core.Stopping() {
		n.awaitPlain()
		n.core.Spawn(n.beginShards)
	}
}

// prepareFiles opens the log, and checks the data directory.
func (n *Node) prepareFiles() error {
	if n.core.Disk == nil {
		return nil
	}
	// Each step may write the identity.
	for _, step := range []func() error{n.replicas.OpenLog, n.Replication.FinishAlone, n.replicas.CheckFiles} {
		err := step()
		for errors.Is(err, unix.ENOSPC) && !n.core.Stopping() {
			n.replicas.AwaitSpace("this node cannot start: the disk is full", err)
			err = step()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Opened waits until the node has opened its files, including the whole snapshot in plain mode, and
// returns any error. It returns false if ctx ends first.
func (n *Node) Opened(ctx context.Context) (bool, error) { return n.Startup.AwaitOpened(ctx) }

// openControl starts the control group's replica, if this node has one.
func (n *Node) openControl() error {
	if id := n.core.Identity(); id.Successor != nil {
		// Exits at the latest when the node stops.
		n.core.Spawn(func() { n.Replication.RevokeTakeover(*id.Successor) })
	} else if id.Cluster != "" {
		err := n.replicas.OpenControl()
		if err != nil && n.discardDamagedControl() {
			return n.replicas.OpenControl()
		}
		return err
	}
	return nil
}

// discardDamagedControl reports whether the control replica has a damaged snapshot, and will start
// without its files next time.
func (n *Node) discardDamagedControl() bool {
	if n.Control() != nil {
		return false
	}
	files, _, err := n.replicas.OpenFiles(core.ControlGroup, 1)
	if err != nil {
		return false
	}
	defer files.Close()
	return n.Repair.DiscardIfDamaged(core.ControlGroup, n.ID(), files)
}

// Close stops the node and closes its replicas. Call Leadership.HandOver first to avoid elections.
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
	return errors.Join(append(errs, unlock(n.lock))...)
}

// Ready waits until the node can answer clients. A standalone node must first replay its log and
// elect itself. A clustered node is ready at once, because other nodes may serve what it cannot.
// Ready returns false if ctx ends first.
func (n *Node) Ready(ctx context.Context) bool {
	for !n.core.Clustered() && n.Startup.Loading() {
		if !retry.Sleep(ctx, 2*time.Millisecond) {
			return !n.Startup.Loading()
		}
	}
	return true
}

// PeerConnections returns the number of incoming and outgoing peer connections.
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

// Releases returns how many nodes run each release, or "" if that is not known yet. The first
// release does not report its version.
func (n *Node) Releases() string {
	if !n.core.Clustered() {
		return placement.ReleaseCounts{n.core.Options.Release: 1}.String()
	}
	return n.Placement.Releases()
}

// SetFsync changes appendfsync at run time. After an error, either the policy is unchanged or the
// log has failed and stops the node. Bolt logs are always synced.
func (n *Node) SetFsync(p wal.Sync) error { return n.replicas.SetFsync(p) }

// unlock releases the lock of a data directory. Closing the file would not suffice while a child process
// that is just starting still has a copy of its descriptor.
func unlock(lock *os.File) error {
	_ = unix.Flock(int(lock.Fd()), unix.LOCK_UN) // It fails only if the file is closed, as Close reports.
	return lock.Close()
}
