package core

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/descriptors"
	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/store/wal"
)

// MigrateLog converts the log of the stopped node in dir to the "shared" or "boltdb" format. The
// old log is untouched until the new one is complete, synced and verified, and the identity selects
// which one is valid. After a crash or cancellation, the node starts with one or the other, and a
// second call finishes the work.
func MigrateLog(ctx context.Context, dir, to string, progress io.Writer) error {
	m := &logConversion{dir: dir, to: to, progress: progress, step: func(string) error { return ctx.Err() }}
	return m.run()
}

// logConversion is one run of MigrateLog.
type logConversion struct {
	dir, to  string
	progress io.Writer
	step     func(what string) error // Called before each step; an error ends the run there.

	id     *datadir.Identity
	groups []uint32
}

// migrateBytes is the approximate size of one write.
const migrateBytes = 1 << 20

func (m *logConversion) run() error {
	if m.to != datadir.LogShared && m.to != datadir.LogBolt {
		return fmt.Errorf("unknown log store %q: expected %s or %s", m.to, datadir.LogShared, datadir.LogBolt)
	}
	if _, err := os.Stat(datadir.IdentityPath(m.dir)); err != nil {
		return fmt.Errorf("no node data: %w", err)
	}
	lock, err := datadir.LockDir(m.dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	if m.id, err = datadir.ReadIdentity(m.dir); err != nil {
		return err
	}
	if m.id.Log == "" && len(m.id.Groups) > 0 {
		m.id.Log = datadir.LogBolt // The identity predates the shared log.
	}
	m.groups = slices.Sorted(maps.Keys(m.id.Groups))
	if m.id.Log != m.to && m.id.Log != "" {
		if m.to == datadir.LogShared {
			err = m.toShared()
		} else {
			err = m.toBolt()
		}
		if err != nil {
			return err
		}
	}
	if m.id.Log != m.to {
		if err := m.step("switch"); err != nil {
			return err
		}
		m.id.Log = m.to
		if err := m.id.Save(); err != nil {
			return fmt.Errorf("write the node's identity: %w", err)
		}
	}
	if err := datadir.KeepOwner(m.dir); err != nil {
		return fmt.Errorf("the log was migrated, but not all of its files belong to the owner of the data directory: %w", err)
	}
	if err := m.clean(); err != nil {
		return fmt.Errorf("the log was migrated, but the old log could not be deleted: %w", err)
	}
	return nil
}

// toShared writes the shared log to a temporary directory and renames it.
func (m *logConversion) toShared() error {
	final := datadir.SharedLogDir(m.dir)
	aside := final + ".new"
	if err := m.step("begin"); err != nil {
		return err
	}
	// Remove the leftovers of an earlier run.
	if err := errors.Join(descriptors.RemoveAll(aside), descriptors.RemoveAll(final)); err != nil {
		return err
	}
	err := m.writeShared(aside)
	if err == nil {
		err = m.step("rename")
	}
	if err == nil {
		err = os.Rename(aside, final)
	}
	if err != nil {
		return errors.Join(err, descriptors.RemoveAll(aside)) // The disk may be full.
	}
	return datadir.SyncDir(m.dir)
}

func (m *logConversion) writeShared(dir string) (err error) {
	w, err := wal.Open(dir, wal.Options{Sync: wal.Never})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	for _, g := range m.groups {
		if err := m.withBolt(g, func(b raft.LogStore) error { return m.copy(g, b, w.Group(g)) }); err != nil {
			return err
		}
	}
	if err := m.step("sync"); err != nil {
		return err
	}
	if err := w.SetSync(wal.Always); err != nil {
		return err
	}
	for _, g := range m.groups {
		if err := m.withBolt(g, func(b raft.LogStore) error { return m.compare(g, b, w.Group(g)) }); err != nil {
			return err
		}
	}
	return nil
}

// toBolt copies the log into the bolt file that each group already has for its term and vote.
func (m *logConversion) toBolt() (err error) {
	if err := m.step("begin"); err != nil {
		return err
	}
	// Opening it would create an empty log.
	if there, err := wal.Exists(datadir.SharedLogDir(m.dir)); len(m.groups) > 0 && err == nil && !there {
		return fmt.Errorf("the log is missing from %s", datadir.SharedLogDir(m.dir))
	}
	w, err := wal.Open(datadir.SharedLogDir(m.dir), wal.Options{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	for _, g := range m.groups {
		err := m.withBolt(g, func(b raft.LogStore) error {
			if err := datadir.EmptyLog(b); err != nil {
				return err
			}
			if err := m.copy(g, w.Group(g), b); err != nil {
				return err
			}
			return m.compare(g, w.Group(g), b)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// clean deletes the obsolete log of the other format.
func (m *logConversion) clean() error {
	if err := m.step("clean"); err != nil {
		return err
	}
	if m.id.Log == datadir.LogBolt {
		return errors.Join(descriptors.RemoveAll(datadir.SharedLogDir(m.dir)), descriptors.RemoveAll(datadir.SharedLogDir(m.dir)+".new"), datadir.SyncDir(m.dir))
	}
	for _, g := range m.groups {
		if err := m.withBolt(g, datadir.EmptyLog); err != nil {
			return err
		}
	}
	return nil
}

// withBolt calls do with a group's bolt log, which must exist.
func (m *logConversion) withBolt(group uint32, do func(raft.LogStore) error) error {
	dir := datadir.GroupDir(m.dir, group)
	if _, err := os.Stat(filepath.Join(dir, "raft.db")); err != nil {
		return fmt.Errorf("the log of group %d is missing: %w", group, err)
	}
	f, err := store.OpenFiles(dir, true, hclog.NewNullLogger())
	if err != nil {
		return err
	}
	return errors.Join(do(f.Log), f.Close())
}

// copy appends all entries of a log to an empty one.
func (m *logConversion) copy(group uint32, from, to raft.LogStore) error {
	first, last, err := datadir.LogBounds(from)
	if err != nil || first == 0 {
		return err
	}
	fmt.Fprintf(m.progress, "group %d: entries %d to %d\n", group, first, last)
	var logs []*raft.Log
	size := 0
	for i := first; i <= last; i++ {
		e := new(raft.Log)
		if err := from.GetLog(i, e); err != nil {
			return fmt.Errorf("read entry %d of group %d: %w", i, group, err)
		}
		logs, size = append(logs, e), size+len(e.Data)
		if size < migrateBytes && len(logs) < 1000 && i < last {
			continue
		}
		if err := m.step("write"); err != nil {
			return err
		}
		if err := to.StoreLogs(logs); err != nil {
			return fmt.Errorf("write entries of group %d: %w", group, err)
		}
		logs, size = nil, 0
	}
	return nil
}

// compare returns an error unless two logs have the same entries.
func (m *logConversion) compare(group uint32, a, b raft.LogStore) error {
	first, last, err := datadir.LogBounds(a)
	if err != nil {
		return err
	}
	if f, l, err := datadir.LogBounds(b); err != nil || f != first || l != last {
		return errors.Join(fmt.Errorf("group %d has entries %d to %d in the new log, %d to %d in the old one", group, f, l, first, last), err)
	}
	for i := first; i <= last && i > 0; i++ {
		var x, y raft.Log
		if err := errors.Join(a.GetLog(i, &x), b.GetLog(i, &y)); err != nil {
			return fmt.Errorf("read entry %d of group %d: %w", i, group, err)
		}
		if x.Index != y.Index || x.Term != y.Term || x.Type != y.Type || !bytes.Equal(x.Data, y.Data) || !bytes.Equal(x.Extensions, y.Extensions) {
			return fmt.Errorf("entry %d of group %d differs in the new log", i, group)
		}
	}
	return nil
}
