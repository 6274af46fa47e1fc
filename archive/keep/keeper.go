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

// Group is a replica of a group on this node, which may lead it or not.
type Group interface {
	ID() uint32
	// Serving returns the term in which this replica leads the group, or 0.
	Serving() uint64
	// Committed returns the last entry that is known to be committed. At a leader it is never before one that was acknowledged.
	Committed() uint64
	// Entries returns the first entry in the log and the last committed one there. The first is above the last if there are none.
	Entries() (first, last uint64, err error)
	// Entry returns an entry, without data if it changes nothing. The data must not be changed.
	Entry(index uint64) (term uint64, data []byte, err error)
	// Newest returns the newest snapshot, nil if there is none.
	Newest() (*Snapshot, error)
	// Save asks for another one.
	Save() error
	// HeardPrimaryWithin reports whether this replica has recently heard from another node that leads.
	HeardPrimaryWithin(d time.Duration) bool
}

// Shards describes the shards of a server that own slots.
type Shards struct {
	Primaries map[uint32]string // node IDs; "" for a shard without one. It must not be changed
	AllReport bool              // all nodes run a release that writes checkpoints
}

// Options are what a Keeper knows of its server.
type Options struct {
	Node   func() string           // ID of this node
	Server func() (Server, bool)   // false: this node doesn't know yet to which one it belongs
	Groups func() []Group          // with a replica here
	Exists func(group uint32) bool // whether the server has a group; true while that isn't known
	Shards func() Shards           // must be cheap
	// At returns what time it was at a moment of this process, in Unix ms by a clock that all nodes share. False: there is none yet.
	At  func(moment time.Time) (ms int64, known bool)
	Log hclog.Logger
}

// Target is where an archive is to be, and how.
type Target struct {
	Place      Place
	Patient    Place           // the same one for bases, trying again for longer before it fails; nil: Place
	Shown      string          // for people, without secrets
	Recipients []age.Recipient // none: files aren't encrypted
	Key        string          // fingerprint of the recipients
	Keep       time.Duration   // for which moments can be restored; 0: for ever
}

// Keeper keeps the archive of one server, as far as this node leads its groups. Safe for concurrent use.
type Keeper struct {
	o      Options
	habits habits

	mu     sync.Mutex
	now    *keeping                   // nil: there is no archive
	ended  map[string]<-chan struct{} // by place: closed when the last that has written there has ended
	closed bool

	far far
}

// habits are pauses and sizes, which tests make smaller.
type habits struct {
	most  int64         // bytes that are sent of a file until the next one begins
	send  time.Duration // between two times that a file is sent
	look  time.Duration // between two moments, and looks at who leads
	base  time.Duration // between two looks whether a base is due
	check time.Duration // between two checks of the files
}

const (
	sendEvery = 2 * time.Second
	baseLook  = time.Second
	together  = 4 // files of entries that are under way at a time, each with its copy in memory
)

// New returns a Keeper that does nothing before Set.
func New(o Options) *Keeper {
	return &Keeper{o: o, habits: habits{mostSent, sendEvery, lookEvery, baseLook, checkEvery}, ended: map[string]<-chan struct{}{}}
}

// Close ends connections.
func (t *Target) Close() error {
	if t.Patient == nil {
		return t.Place.Close()
	}
	return errors.Join(t.Place.Close(), t.Patient.Close())
}

// Set has the archive be somewhere else from now on, or nowhere. The previous one still gets the writes so far, but Set doesn't wait for that. The places are closed when they aren't used any more.
func (k *Keeper) Set(t *Target) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.now != nil {
		k.now.finish()
		k.now = nil
	}
	if t == nil || k.closed {
		return
	}
	n := newKeeping(k.o, k.habits, t, &k.far)
	for place, ended := range k.ended {
		select {
		case <-ended:
			delete(k.ended, place)
		default: // a file system that hangs keeps nobody from another place
		}
	}
	before := k.ended[t.Shown]
	k.now, k.ended[t.Shown] = n, n.done
	// Owned by Keeper. Stops with ctx, or when n.stop closes; Close waits.
	go n.run(before)
}

// Close uploads the remaining entries and stops archiving. It also waits for archives that Set has
// replaced and that are still being completed, but no longer than ctx allows.
func (k *Keeper) Close(ctx context.Context) {
	k.mu.Lock()
	n, before := k.now, k.closed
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

// Figures returns how the archive is doing.
func (k *Keeper) Figures() Figures {
	k.mu.Lock()
	n := k.now
	k.mu.Unlock()
	if n == nil {
		return Figures{}
	}
	return n.figures()
}
