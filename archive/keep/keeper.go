package keep

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"filippo.io/age"
	"github.com/hashicorp/go-hclog"
)

// This file is the server's interface to log archiving (quorate-archive), which continuously copies
// committed Raft entries and snapshots (bases) to a backup location for point-in-time restores. The
// location can change at run time, so the Keeper starts one archiver, which does the copying, for
// each Target that it is given.

// Group is this node's replica of a shard, whether or not it is the primary.
type Group interface {
	ID() uint32
	// Serving returns the term in which this replica is the primary, or 0.
	Serving() uint64
	// Committed returns the known commit index. On a primary, it covers all acknowledged writes.
	Committed() uint64
	// Entries returns the first index in the log and the last committed one. first exceeds last if
	// the log has no committed entries.
	Entries() (first, last uint64, err error)
	// Entry returns an entry, without data if it changes nothing. The data must not be changed.
	Entry(index uint64) (term uint64, data []byte, err error)
	// Newest returns the newest snapshot, nil if there is none.
	Newest() (*Snapshot, error)
	// Save requests a new snapshot.
	Save() error
	// HeardPrimaryWithin reports whether this replica has recently heard from another node that leads.
	HeardPrimaryWithin(d time.Duration) bool
}

// Shards describes the shards of a server that own slots.
type Shards struct {
	Primaries map[uint32]string // node IDs; "" for a shard without one. It must not be changed
	AllReport bool              // all nodes run a release that writes checkpoints
}

// Options connect a Keeper to its server.
type Options struct {
	Node   func() string           // ID of this node
	Server func() (Server, bool)   // false until this node knows which server it belongs to
	Groups func() []Group          // the replicas on this node
	Exists func(group uint32) bool // whether the server has the shard; true if unknown
	Shards func() Shards           // must be cheap
	// At converts a local time to Unix ms on the clock that all nodes share. It returns false until
	// that clock is known.
	At  func(moment time.Time) (ms int64, known bool)
	Log hclog.Logger
}

// Target is the location and the settings of an archive.
type Target struct {
	Place      Place
	Patient    Place           // the same location with longer retries, for bases; nil: use Place
	Shown      string          // the location for display, without secrets
	Recipients []age.Recipient // none: files aren't encrypted
	Key        string          // fingerprint of the recipients
	Keep       time.Duration   // retention period of restore points; 0: unlimited
}

// Keeper archives the shards of which this node is the primary. It is safe for concurrent use.
type Keeper struct {
	o      Options
	tuning tuning

	mu      sync.Mutex
	current *archiver                  // nil if archiving is off
	ended   map[string]<-chan struct{} // by location; closed when its latest archiver has stopped
	closed  bool

	progress progressTable
}

// tuning holds the intervals and sizes that tests reduce.
type tuning struct {
	maxSent int64         // total bytes uploaded for one log file before the next starts
	send    time.Duration // between uploads of a log file
	poll    time.Duration // between polls of commit indexes and leadership
	base    time.Duration // between checks whether a base is due
	check   time.Duration // between integrity checks
}

const (
	sendEvery     = 2 * time.Second
	basePollEvery = time.Second
	maxUploads    = 4 // concurrent uploads of log files; each holds a copy of its file in memory
)

// New returns a Keeper that does nothing before Set.
func New(o Options) *Keeper {
	return &Keeper{o: o, tuning: tuning{maxSent, sendEvery, pollEvery, basePollEvery, checkEvery}, ended: map[string]<-chan struct{}{}}
}

// Close closes the connections to the backup location.
func (t *Target) Close() error {
	if t.Patient == nil {
		return t.Place.Close()
	}
	return errors.Join(t.Place.Close(), t.Patient.Close())
}

// Set switches to a new target, or turns archiving off if t is nil. The previous target receives
// the remaining committed entries in the background, and is then closed.
func (k *Keeper) Set(t *Target) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.current != nil {
		k.current.finish()
		k.current = nil
	}
	if t == nil || k.closed {
		return
	}
	n := newArchiver(k.o, k.tuning, t, &k.progress)
	for place, ended := range k.ended {
		select {
		case <-ended:
			delete(k.ended, place)
		default: // Do not wait: a hung file system must not block a switch to another location.
		}
	}
	before := k.ended[t.Shown]
	k.current, k.ended[t.Shown] = n, n.done
	// Owned by Keeper. Stops if canceled, or when n.stop closes; Close waits.
	go n.run(before)
}

// Close uploads the remaining entries and stops archiving. It also waits for archives that Set has
// replaced and that are still being completed, but no longer than ctx allows.
func (k *Keeper) Close(ctx context.Context) {
	k.mu.Lock()
	n, before := k.current, k.closed
	k.closed = true
	running := maps.Clone(k.ended)
	k.mu.Unlock()
	if before {
		return
	}
	if n != nil {
		n.finish()
		defer n.cancel()
	}
	for _, done := range running {
		select {
		case <-done:
		case <-ctx.Done():
		}
	}
}

// Figures returns the archive's status and metrics.
func (k *Keeper) Figures() Figures {
	k.mu.Lock()
	n := k.current
	k.mu.Unlock()
	if n == nil {
		return Figures{}
	}
	return n.figures()
}
