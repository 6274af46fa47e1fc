package server

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"filippo.io/age"
	"github.com/hashicorp/go-hclog"
	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/agekeys"
	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/archive/keep"
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/tool/backup/place"
)

// This file connects a node to the log archive, which makes point-in-time restores possible. Each
// shard's primary copies base snapshots and committed Raft entries to a directory or to remote
// storage (a "place"). Package keep does the copying. The code here opens and tests the configured
// location, and gives that package access to the node's shards.

// archiveDirectives lists the directives that configure the log archive.
var archiveDirectives = []string{"quorate-archive", "quorate-archive-recipient", "quorate-archive-keep"}

const (
	// probeTimeout limits CONFIG SET's test of a location. With SFTP, that takes dozens of round
	// trips.
	probeTimeout = 30 * time.Second
	// probeIdleTimeout is how long a connection may stall during that test.
	probeIdleTimeout = 3 * time.Second
	// reopenAfter is the delay between attempts to read the files that the directives name.
	reopenAfter = 2 * time.Second
	// archiveIdleTimeout is how long a connection may stall during archiving.
	archiveIdleTimeout = 30 * time.Second
	// archiveRetryTimeout limits the storage client's own retries. It is short because the archiver
	// retries too, and reports the failure. It does not apply to base snapshots, whose upload can
	// take hours.
	archiveRetryTimeout = 5 * time.Second
)

// archiveKeeper creates the node's log archiver and connects it to the configuration. Nothing is
// written before begin is called. A node accepts a cluster-wide setting even if it cannot use it.
// It then reports an error and retries, instead of writing to the previous location.
func archiveKeeper(cfg *config.Config, n *node.Node, log hclog.Logger) (k *keep.Keeper, figures func() admin.ArchiveFigures, begin func()) {
	log = log.Named("archive")
	memory := &archiveMemory{log: log}
	k = keep.New(keep.Options{Node: n.ID, Server: func() (keep.Server, bool) { return serverOf(cfg, n) }, Groups: func() []keep.Group { return groupsOf(n) },
		Exists: func(group uint32) bool { return hasGroup(n, group) },
		Shards: archivedShards(n), At: n.Clock.At, Log: log})
	var mu sync.Mutex
	var now config.Archive
	var failure error // why now could not be opened
	var retry *time.Timer
	var set func()
	set = func() {
		mu.Lock()
		defer mu.Unlock()
		s := cfg.Current()
		same := reflect.DeepEqual(now, s.Archive)
		if same && failure == nil {
			return // Already applied for another directive of the same CONFIG SET.
		}
		t, err := archiveTarget(s, cfg, n)
		if retry != nil {
			retry.Stop()
		}
		if err != nil {
			retry = time.AfterFunc(reopenAfter, set)
		}
		if same && err != nil && err.Error() == failure.Error() {
			return
		}
		if now, failure = s.Archive, err; err != nil {
			log.Error("cannot start the log archive", "place", place.Shown(s.Archive.Place), "reason", err)
		}
		memory.note(t, err)
		if k.Set(t); t != nil {
			log.Info("archiving the log of all shards", "place", t.Shown, "encrypted", len(t.Recipients) > 0)
		}
	}
	cfg.OnProbe(func(old, next *config.Settings) error {
		t, err := archiveTarget(next, cfg, n)
		if err != nil || t == nil {
			return err
		}
		defer t.Close()
		if old.Archive.Place == next.Archive.Place {
			return nil
		}
		text, err := archiveLocation(next)
		if err != nil {
			return err
		}
		return probeArchive(cfg, n, text, t.Place)
	}, archiveDirectives...)
	return k, func() admin.ArchiveFigures { return archiveFigures(k, memory) }, func() {
		memory.load(cfg.Current().DataPath(), n.Router.Clustered())
		for _, name := range archiveDirectives {
			cfg.OnChange(name, func(*config.Settings) { set() })
		}
		set()
	}
}

// probeArchive tests whether a location can hold this server's archive. It returns after
// probeTimeout even if the file system hangs.
func probeArchive(cfg *config.Config, n *node.Node, text string, p keep.Place) error {
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	defer cancel()
	result := make(chan error, 1)
	// Ends with ctx, or when the file system answers.
	go func() {
		err := place.Try(ctx, text, false, place.Options{Timeout: probeIdleTimeout, Patience: time.Millisecond}, func(string) {})
		if s, known := serverOf(cfg, n); err == nil && known {
			err = keep.Check(ctx, p, s)
		}
		result <- err
	}()
	select {
	case err := <-result:
		if err == nil || ctx.Err() == nil {
			return err
		}
	case <-ctx.Done():
	}
	return fmt.Errorf("cannot write to %s within %v: check the connection to it", place.Shown(text), probeTimeout)
}

// archiveLocation resolves quorate-archive to a URL or a path. "@FILE" reads it from a file.
func archiveLocation(s *config.Settings) (string, error) {
	text := s.Archive.Place
	if file, named := strings.CutPrefix(text, "@"); named {
		text, _, err := place.Named(s.Path(file))
		return text, err
	}
	if place.IsURL(text) {
		return text, nil
	}
	return s.Path(text), nil
}

// archiveTarget opens the configured archive location. It returns nil if archiving is off.
func archiveTarget(s *config.Settings, cfg *config.Config, n *node.Node) (*keep.Target, error) {
	recipients, key, err := recipientsOf(s)
	if err != nil {
		return nil, err
	}
	text, err := archiveLocation(s)
	if err != nil || text == "" {
		return nil, err
	}
	p, err := place.Open(text, place.Options{Timeout: archiveIdleTimeout, Patience: archiveRetryTimeout})
	if err != nil {
		return nil, err
	}
	patient, err := place.Open(text, place.Options{Timeout: archiveIdleTimeout})
	if err != nil {
		return nil, errors.Join(err, p.Close())
	}
	var room func() error
	if !place.IsURL(text) {
		room = func() error { return checkArchiveSpace(text, cfg.Current(), n) }
	}
	return &keep.Target{Place: keep.In(p, room), Patient: keep.In(patient, room), Shown: place.Shown(text), Recipients: recipients, Key: key, Keep: time.Duration(s.Archive.KeepDays) * 24 * time.Hour}, nil
}

// recipientsOf reads the public keys for which the archive is encrypted, and returns their fingerprint too.
func recipientsOf(s *config.Settings) ([]age.Recipient, string, error) {
	texts := slices.Clone(s.Archive.Recipients)
	for i, text := range texts {
		if !strings.HasPrefix(text, "age1") && !strings.HasPrefix(text, "ssh-") {
			texts[i] = s.Path(text)
		}
	}
	recipients, err := agekeys.Recipients(texts...)
	if err != nil {
		return nil, "", err
	}
	key, err := agekeys.Fingerprint(texts...)
	return recipients, key, err
}

// logGrowthFactor is how far a Raft log is assumed to grow before its next snapshot, as a multiple
// of quorate-snapshot-log-bytes.
const logGrowthFactor = 4

// checkArchiveSpace returns an error if the archive must stop writing to dir. It always leaves
// quorate-min-free-bytes free. On the data disk, it stops long before client writes would be
// refused, to leave space for the Raft log's growth and the next snapshot.
func checkArchiveSpace(dir string, s *config.Settings, n *node.Node) error {
	if free, known := node.FreeAbove(dir); known && free < s.MinFreeSize {
		return fmt.Errorf("%s: only %d bytes are free on the disk, but quorate-min-free-bytes is %d", dir, free, s.MinFreeSize)
	}
	if d := n.Disk(); d != nil && d.LogRoom() < logGrowthFactor*s.SnapshotLogSize && sameDisk(dir, s.DataPath()) {
		return fmt.Errorf("%s: this disk also holds the node's data, and the free space is needed for its log and next snapshot", dir)
	}
	return nil
}

// sameDisk reports whether two directories are on the same file system. a need not exist yet.
func sameDisk(a, b string) bool {
	var one, other unix.Stat_t
	err := unix.Stat(a, &one)
	for errors.Is(err, unix.ENOENT) && a != filepath.Dir(a) {
		a = filepath.Dir(a)
		err = unix.Stat(a, &one)
	}
	return err == nil && unix.Stat(b, &other) == nil && one.Dev == other.Dev
}

// serverOf returns the identity of the archive's owner, and whether it is known yet. A standalone
// node uses its node ID. A cluster uses its cluster ID, and lists its founding nodes as former
// identities, so that it can continue an archive that one of them started.
func serverOf(cfg *config.Config, n *node.Node) (keep.Server, bool) {
	s := cfg.Current()
	about := archive.About{Server: n.ID(), Cluster: s.ClusterEnabled, Databases: int(s.Databases)}
	if s.ClusterEnabled {
		about.Databases = int(s.ClusterDatabases)
	}
	if !n.Router.Clustered() {
		return keep.Server{About: about}, true
	}
	m := n.Map()
	about.Server = m.Cluster
	return keep.Server{About: about, Former: slices.Collect(maps.Keys(m.Founded))}, m.Cluster != ""
}

// history adapts a shard's log and snapshots to keep.Group.
type history struct{ store.History }

// Newest implements keep.Group.
func (h history) Newest() (*keep.Snapshot, error) {
	s, err := h.History.Newest()
	if err != nil || s == nil {
		return nil, err
	}
	return &keep.Snapshot{Index: s.Index, Copy: s.Copy}, nil
}

func groupsOf(n *node.Node) []keep.Group {
	groups := n.Groups()
	all := make([]keep.Group, 0, len(groups))
	for _, g := range groups {
		all = append(all, history{store.HistoryOf(g)})
	}
	return all
}

// hasGroup reports whether a shard exists. It assumes so until the node has received the slot map.
func hasGroup(n *node.Node, group uint32) bool {
	m := n.Map()
	return n.Groups()[group] != nil || m.Groups[group] != nil || n.Router.Clustered() && m.Cluster == ""
}

// archivedShards returns a function that lists the shards which own slots. It scans the slot map
// only when that has changed.
func archivedShards(n *node.Node) func() keep.Shards {
	var mu sync.Mutex
	var of *slots.Map
	var shards keep.Shards
	return func() keep.Shards {
		if !n.Router.Clustered() { // A standalone node has no slot map.
			return keep.Shards{Primaries: map[uint32]string{slots.FirstGroup: n.ID()}, AllReport: true}
		}
		m := n.Map()
		mu.Lock()
		defer mu.Unlock()
		if m == of {
			return shards
		}
		of, shards = m, keep.Shards{Primaries: map[uint32]string{}, AllReport: rules.OrFirst(m.Level).Has(rules.ArchiveCheckpoints)}
		for slot, id := range m.Slots {
			if g := m.Groups[id]; g != nil && (slot == 0 || m.Slots[slot-1] != id) {
				shards.Primaries[id] = ""
				if primary := m.LeaderOf(g); primary != nil {
					shards.Primaries[id] = primary.ID
				}
			}
		}
		return shards
	}
}

// archiveFigures returns the archive's status for INFO and /metrics.
func archiveFigures(k *keep.Keeper, memory *archiveMemory) admin.ArchiveFigures {
	f := k.Figures()
	if !f.On {
		f.Err = memory.problem()
	}
	return admin.ArchiveFigures(f)
}
