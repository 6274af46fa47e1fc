package backup

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"filippo.io/age"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/tool/backup/place"
)

// RestoreOptions say what Restore does.
type RestoreOptions struct {
	From     string   // a backup or an RDB file, by a path or a URL
	More     []string // other RDB files that belong to the first
	To       Access
	Replace  bool // keys and function libraries that are there already
	Flush    bool // delete all keys and function libraries first
	Compare  bool // the user must be able to compare everything afterwards, by Verify
	Users    bool // the backup must have users that can be restored, by Restored.RestoreUsers
	DB       int  // the only database whose keys are taken; -1: all
	Progress io.Writer
	// Identities open a backup that is encrypted.
	Identities []age.Identity
	// LargeFrom is the size in bytes from which a value isn't sent by one RESTORE, which is one
	// entry of the log that everybody waits for; 0: 32 MiB.
	LargeFrom int64
	// NoCaptures skips the captures of the backup.
	NoCaptures bool
	// NoIndexes skips the search indexes of the backup.
	NoIndexes bool
	// SkipUnsupported leaves out the keys that cannot move to the server, instead of refusing.
	SkipUnsupported bool
	// Changing, if set, is called before and after the point from which the server's data may change. Its
	// argument describes that data in case the restore ends early, and is empty if nothing has changed.
	Changing func(state string)
}

// Restored is what Restore has done.
type Restored struct {
	Manifest *Manifest // of the backup; nil: it was an RDB file of another kind
	Bytes    int64     // of the files
	Contents *Contents
	Keys     int64 // that were to be restored
	Written  int64 // that the server has taken; those that have expired by now it has dropped
	Pieces   int64 // of them in pieces
	Busy     int64 // that stayed what they were, as Replace was not set
	BusyLibs int   // function libraries likewise
	Captures int   // that were created, or existed with the same definition
	Indexes  int   // search indexes likewise
	Took     time.Duration

	// Existing is the number of written keys that the server had when the restore ended. The others
	// have Expired, or are Missing because the server evicted them or a client deleted them.
	Existing, Expired, Missing int64
	// Skipped is the number of keys that cannot move to this server. Keys includes them.
	Skipped int64
	// Atomic is set if the server switched from its old data to the new in one step.
	Atomic bool
	// Warnings has the warnings that were also written to RestoreOptions.Progress.
	Warnings []string

	users   *restoringUsers   // nil: they weren't asked for
	omitted obstacles         // The keys that the server could not take.
	sums    map[string]string // See source.sums.
	top     *topology         // It knows other nodes, in case the named one has failed.
}

// Restore puts the keys, function libraries, captures and indexes of a backup or RDB file into a
// running server or cluster, whatever slots its servers have. Before anything is changed
// there, the source is read to its end and checked.
func Restore(ctx context.Context, o RestoreOptions) (*Restored, error) {
	show := newProgress(o.Progress)
	defer show.end()
	// The source may be the server's own RDB file, which FLUSHALL replaces.
	s, err := openSources(ctx, o.From, o.More, place.Options{Timeout: o.To.Timeout, Say: show.say, Pin: true})
	if err != nil {
		return nil, err
	}
	defer s.close()
	s.identities, s.sums = o.Identities, map[string]string{}
	r := &restoring{o: o, s: s, show: show, done: &Restored{Bytes: s.size, sums: s.sums}}
	began := time.Now()
	if err := r.check(ctx); err != nil {
		return nil, err
	}
	if o.Flush {
		err = r.replace(ctx)
	} else {
		err = r.byCommands(ctx)
	}
	if err != nil && !r.changed {
		return nil, err
	}
	r.done.Warnings, r.done.Took, r.done.top = show.warned(), time.Since(began), r.top
	return r.done, err
}

// check reads the whole source, and makes the checks that do not depend on how the data is sent.
// It changes nothing on the server.
func (r *restoring) check(ctx context.Context) (err error) {
	s := r.s
	var users []string
	if r.o.Users {
		if !s.hasUsers() {
			return fmt.Errorf("%s %w", s.path, errNoUsers)
		}
		if users, err = s.users(ctx); err != nil {
			return err
		}
	}
	r.needs = newNeeds()
	if r.top, err = discover(ctx, r.o.To, r.show); err != nil {
		return err
	}
	if r.server, err = r.top.abilities(ctx); err != nil {
		return err
	}
	if r.server.quorate {
		if err = r.top.findPrimary(ctx); err != nil {
			return err
		}
	}
	if r.o.LargeFrom, err = r.largest(ctx); err != nil {
		return err
	}
	if r.captures.existing, err = r.top.visibleCaptures(ctx, "they are not checked against the backup"); err != nil {
		return err
	}
	if s.limits, err = r.top.encodingLimits(ctx); err != nil {
		return err
	}
	r.show.begin("check", s.size)
	if r.done.Contents, err = s.read(ctx, r.show, r.measure); err != nil {
		return err
	}
	r.rules.summarize(r.show)
	r.done.Manifest = s.manifest
	if len(r.needs.large) > 0 {
		runtime.GC() // Otherwise, large values stay in memory beside those that are read next.
	}
	if err := oneDatabase(r.top, r.done.Contents, r.o.DB); err != nil {
		return err
	}
	if err := r.checkDecodable(ctx); err != nil {
		return err
	}
	if r.o.Users {
		r.done.users, err = prepareUsers(ctx, r.top, r.o, users)
	}
	return err
}

// largest returns the size from which values are sent in pieces: what was asked for, or
// less where the server takes less. It also sets r.maxBulk.
func (r *restoring) largest(ctx context.Context) (int64, error) {
	size := cmp.Or(r.o.LargeFrom, defaultLargeFrom)
	c, err := r.o.To.dial(ctx, r.o.To.Addr)
	if err != nil {
		return 0, err
	}
	defer c.close()
	r.maxBulk = keyspace.MaxString
	const margin = 4 << 10 // the payload isn't just what the file has
	config, err := c.do("CONFIG", "GET", "proto-max-bulk-len")
	if err == nil && len(config.Elems) == 2 {
		if n, err := strconv.ParseInt(string(config.Elems[1].Text), 10, 64); err == nil {
			size, r.maxBulk = min(size, n-margin), n
		}
	} else if err != nil && !isRefusal(err) { // the user may not be allowed to ask
		return 0, err
	}
	return size, nil
}

// oneDatabase refuses what a cluster has no place for, and a database that the source
// lacks: it would be a restore of nothing, perhaps behind a FLUSHALL.
func oneDatabase(t *topology, c *Contents, only int) error {
	if only >= 0 && len(c.Databases) > 0 && !slices.Contains(c.Databases, only) {
		return fmt.Errorf("there are no keys in database %d, only in %s", only, strings.Trim(fmt.Sprint(c.Databases), "[]"))
	}
	if !t.isCluster() || t.several || only >= 0 {
		return nil
	}
	for _, db := range c.Databases {
		if db != 0 {
			return fmt.Errorf("there are keys in database %d, but a cluster has only database 0: use quorate restore --db N to restore one database and skip the others", db)
		}
	}
	return nil
}

// target returns the database for keys of database db, false if they are left out.
func target(t *topology, db, only int) (int, bool) {
	switch {
	case only >= 0 && db != only:
		return 0, false
	case t.isCluster() && !t.several:
		return 0, true
	}
	return db, true
}

// restoring is a Restore under way.
type restoring struct {
	o    RestoreOptions
	s    *source
	top  *topology
	show *progress
	done *Restored
	// changed is set before the first change to the server. From then on, an error has a result.
	changed   bool
	notStaged string // Why a restore with Flush is not atomic.
	hidden    hiddenCounts

	server  abilities
	maxBulk int64 // The server's proto-max-bulk-len, or the default if the user may not ask.

	unmovable        rdb.Unmovable
	withoutProducers rdb.Unmovable // Streams whose deduplication state commands cannot restore.
	skippedLibraries []string

	needs    needs
	captures capturePlan
	indexes  indexPlan
	rules    crossSlotRules

	written, busy, large atomic.Int64
}
