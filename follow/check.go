package follow

import (
	"context"
	"errors"
	"fmt"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/fsm/timeseries"
	"github.com/quorate/quorate/internal/indexedit"
	"github.com/quorate/quorate/rules"
)

// This file validates the RDB file of a full synchronization, when this server replicates an
// external one (REPLICAOF). Loading begins by deleting the shard's data, so a file that cannot be
// loaded must be refused first. The same pass collects the function libraries and search index
// definitions for the load.

// check finds everything that would stop the file from loading, before any data changes.
func (s *session) check(ctx context.Context, f *file) error {
	err := f.read(ctx, func(rec *rdb.Record) error { return s.checkRecord(f, rec) })
	if err == nil {
		err = errors.Join(fsm.CheckFunctions(f.codes), indexedit.CheckSize(f.indexes))
	}
	if err == nil {
		err = s.checkModules(ctx, f)
	}
	if err == nil {
		err = fsm.AllowSkipping(&f.unsupported, s.f.skipsUnsupported(), s.f.log.Warn)
	}
	if errors.Is(err, errEnded) {
		return err
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errUnusableFile, err)
	}
	if f.listedIndexes {
		f.skipped.Modules = f.skipped.Modules.WithoutSearch()
	}
	f.skipped.WarnSkipped(s.f.log.Warn)
	s.f.update(func(st *Status) { st.Keys = f.keys })
	return nil
}

func (s *session) checkRecord(f *file, rec *rdb.Record) (err error) {
	switch rec.Kind {
	case rdb.ModuleAux, rdb.AuxField:
		if !catalog.IsIndexRecord(rec) || !s.takesIndexes() {
			f.skipped.NoteSkipped(rec)
		} else if f.indexes, err = catalog.CollectIndex(f.indexes, rec); err == nil {
			err = s.checkDatabase("search indexes", f.indexes[len(f.indexes)-1].DB)
		}
	case rdb.FunctionLibrary:
		f.codes = append(f.codes, string(rec.Text))
	case rdb.UnsupportedKey:
		f.unsupported.Note(rec)
	case rdb.KeyValue:
		f.keys++
		if t := rec.Value.ObjectType(); t != nil {
			f.hasSeries = f.hasSeries || t == timeseries.Type
			if needed, now := rules.Level(rec.Value.Level()), s.g.Startup.Level(); !now.Has(needed) {
				what := fmt.Sprintf("key %.80q, of type %s,", rec.Key, t.Name)
				return &rules.NeededError{What: what, Level: needed, Now: now}
			}
		}
		err = s.checkDatabase("keys", rec.DB)
	}
	return err
}

func (s *session) checkDatabase(what string, db int) error {
	if have := s.f.o.Databases; db >= have {
		return fmt.Errorf("there are %s in database %d, but this server has %d databases: raise the databases directive", what, db, have)
	}
	return nil
}

// checkModules asks the server for the state of its modules that the file does not reveal.
func (s *session) checkModules(ctx context.Context, f *file) error {
	if f.hasSeries {
		d, err := s.seriesDefaults()
		if err != nil {
			return err
		}
		if d.compacts {
			f.unsupported.Add(0, []byte(compactionPolicy), "setting")
		}
	}
	if m := f.skipped.Modules; m == m.WithoutSearch() || !s.takesIndexes() {
		return nil
	}
	err := s.f.querySource(ctx, address(&s.at), func(ask query) error { return f.readIndexes(ask, s.f.log.Warn) })
	if err != nil {
		return fmt.Errorf("read the primary's search indexes: %w", err)
	}
	return nil
}

func (f *Follower) skipsUnsupported() bool {
	return f.o.SkipUnsupported != nil && f.o.SkipUnsupported()
}
