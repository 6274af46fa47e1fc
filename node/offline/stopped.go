package offline

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/quorate/quorate/node/datadir"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/store/wal"
)

// Stopped is the data of a node that isn't running. Reading it changes nothing.
type Stopped struct {
	Dir     string // the data directory
	ID      string // of the node
	Cluster bool   // its mode

	id   *datadir.Identity
	lock *os.File
	wal  *wal.WAL
}

// OpenStopped opens the data below the configured dir, or that directory itself. It
// fails if a process uses it, and keeps processes from that until Close.
func OpenStopped(dir string) (*Stopped, error) {
	if _, err := os.Stat(datadir.IdentityPath(dir)); err != nil {
		below := filepath.Join(dir, datadir.Name)
		switch _, err := os.Stat(datadir.IdentityPath(below)); {
		case errors.Is(err, fs.ErrNotExist):
			return nil, fmt.Errorf("no node data in %s", dir)
		case err != nil:
			return nil, err
		}
		dir = below
	}
	lock, err := datadir.TakeLock(dir, os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	s := &Stopped{Dir: dir, lock: lock}
	if s.id, err = datadir.ReadIdentity(dir); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	s.ID, s.Cluster = s.id.Node, s.id.Mode == "cluster"
	if s.id.Log == datadir.LogShared {
		if s.wal, err = wal.OpenToRead(datadir.SharedLogDir(dir)); err != nil {
			if errors.As(err, new(*wal.DamageError)) {
				err = fmt.Errorf("%w. To discard the entries from there on, run \"quorate log repair --dir %s\", and then repeat this command", err, dir)
			}
			return nil, errors.Join(err, s.Close())
		}
	}
	return s, nil
}

// Renounce takes the right to take over from its primary from the node, or says that it has none.
func (s *Stopped) Renounce() error {
	if s.id.Entrusted == nil {
		return errors.New("this node has no right to take over from its primary")
	}
	s.id.Entrusted = nil
	return s.id.Save()
}

// Close lets others have the data.
func (s *Stopped) Close() error {
	var err error
	if s.wal != nil {
		err = s.wal.Close()
	}
	return errors.Join(err, s.lock.Close())
}

// Groups returns the groups with a replica here, in order; a cluster's control group,
// whose entries aren't commands, is number 0.
func (s *Stopped) Groups() []uint32 {
	var out []uint32
	for g := range s.id.Groups {
		out = append(out, g)
	}
	slices.Sort(out)
	return out
}

// Archive opens a group's replica.
func (s *Stopped) Archive(group uint32) (*store.Archive, error) {
	var log *wal.Log
	if s.wal != nil {
		log = s.wal.Group(group)
	}
	a, err := store.OpenArchive(datadir.GroupDir(s.Dir, group), log)
	if err != nil {
		return nil, fmt.Errorf("group %d: %w", group, err)
	}
	return a, nil
}

// Skip returns the steps of a group that are left out because they panicked.
func (s *Stopped) Skip(group uint32) ([]fsm.Poison, error) {
	return datadir.ReadPoison(filepath.Join(datadir.GroupDir(s.Dir, group), datadir.PoisonFile))
}
