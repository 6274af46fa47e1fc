package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/aof"
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/descriptors"
	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store"
)

// A seeder loads files into an empty state machine.
type seeder func(*fsm.Machine, fsm.Options) error

// Seed loads the initial state of a standalone node, if it has seed files and no data yet.
func (fl *Files) Seed(files *store.Files, members []raft.Server, o *store.GroupOptions) (*fsm.Machine, error) {
	if fl.n.Clustered() || members == nil {
		return nil, nil
	}
	unwritten, err := files.Unwritten()
	if err != nil {
		return nil, err
	}
	name, load, err := fl.seeder(o.Loading)
	if err != nil {
		return nil, err
	}
	if load == nil {
		return nil, nil
	}
	if !unwritten {
		fl.n.Log.Info("files not loaded: this node already has data", "files", name)
		return nil, nil
	}
	var limits map[string]int
	if fl.n.Options.Limits != nil {
		limits = fl.n.Options.Limits()
	}
	start, like := time.Now(), o.Machine
	like.Level = fl.n.HighestLevel() // The level at which the node will serve.
	m, err := files.Seed(func(m *fsm.Machine, o fsm.Options) error {
		if err := load(m, o); err != nil {
			return err
		}
		return fl.n.RaiseLevel("", o.Level)
	}, members, like, o.Loading, limits)
	if err != nil {
		return nil, fmt.Errorf("load %s as the initial data: %w", name, err)
	}
	fl.n.Log.Info("loaded the initial data from another server's files", "files", name, "keys", fl.LoadedData().Keys, "expired", fl.LoadedData().Expired, "took", time.Since(start))
	fl.mu.Lock()
	defer fl.mu.Unlock()
	fl.began = true
	return m, nil
}

// BeganFromFiles reports whether Seed has loaded files in this process. The node is then new, even if
// an earlier start has refused those files.
func (fl *Files) BeganFromFiles() bool {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	return fl.began
}

// LoadedData returns statistics of the data that a plain-mode node loaded at startup.
func (fl *Files) LoadedData() fsm.Loaded {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	return fl.loaded
}

// CountLoaded computes the statistics of LoadedData after log replay, unless seed files have
// provided them.
func (fl *Files) CountLoaded(g *store.Group) {
	fl.mu.Lock()
	defer fl.mu.Unlock()
	if fl.loaded != (fsm.Loaded{}) {
		return
	}
	g.View(func(m *fsm.Machine) {
		expired := int64(m.Keyspace().Expired(time.Now().UnixMilli()))
		fl.loaded.Keys, fl.loaded.Expired = int64(m.Keyspace().Len())-expired, expired
	})
}

// note records the statistics of the initial data, and whether append-only files were loaded
// completely.
func (fl *Files) note(loaded fsm.Loaded, seeded bool) {
	loaded.WarnSkipped(fl.n.Log.Warn)
	fl.mu.Lock()
	defer fl.mu.Unlock()
	fl.loaded, fl.seeded = loaded, seeded
}

// seeder returns the name of the seed files and their loader, which is nil if there are none.
func (fl *Files) seeder(p *store.Loading) (name string, load seeder, err error) {
	if dir := fl.n.Options.Seed.AOF; dir != (aof.Dir{}) {
		m, err := dir.Manifest()
		if err != nil {
			return "", nil, err
		}
		if own, err := fl.WroteDir(dir, m); err != nil {
			return "", nil, err
		} else if own {
			m = m.Superseded()
		}
		if dir.Single(m) || m != nil && len(m.Files()) > 0 {
			return dir.Path, func(to *fsm.Machine, o fsm.Options) error { return fl.seedAOF(to, o, m, p) }, nil
		}
	}
	if name = fl.n.Options.Seed.RDB; name == "" {
		return "", nil, nil
	}
	if _, err := os.Stat(name); errors.Is(err, fs.ErrNotExist) {
		return "", nil, nil
	}
	if head, err := ReadHead(name); err != nil || fl.Wrote(head) {
		return "", nil, err
	}
	return name, func(to *fsm.Machine, o fsm.Options) error { return fl.seedRDB(to, o, p) }, nil
}

func (fl *Files) seedRDB(m *fsm.Machine, o fsm.Options, l *store.Loading) error {
	f, err := descriptors.Open(fl.n.Options.Seed.RDB)
	if err != nil {
		return err
	}
	read := make(chan struct{})
	var wg sync.WaitGroup
	// A read can block, so close the file at shutdown. The goroutine exits with this call.
	wg.Go(func() {
		select {
		case <-fl.n.Stop:
		case <-read:
		}
		_ = f.Close() // It was only read.
	})
	defer wg.Wait()
	defer close(read)
	st, err := f.Stat()
	if err != nil {
		return err
	}
	var unsupported rdb.Unmovable
	loaded, err := fl.loadRDB(m, l.RDB(f, st.Size()), time.Now().UnixMilli(), o, &unsupported)
	if err == nil {
		err = fsm.AllowSkipping(&unsupported, fl.n.Options.Seed.SkipUnsupported, fl.n.Log.Warn)
	}
	if err != nil {
		return err
	}
	fl.note(loaded, false)
	// This is persisted before the data. After a crash in between, the next start loads the file
	// again.
	return fl.n.UpdateIdentity(func(next *datadir.Identity) bool {
		next.Beside = datadir.Stamp(st)
		return true
	})
}

// loadRDB loads an RDB file or the base of append-only files, and reports what is missing from it.
func (fl *Files) loadRDB(m *fsm.Machine, r io.Reader, now int64, o fsm.Options, unsupported *rdb.Unmovable) (fsm.Loaded, error) {
	loaded, err := m.LoadSupported(r, now, false, o, unsupported)
	if err != nil {
		return loaded, err
	}
	if loaded.FromNode {
		fl.n.Log.Warn(fsm.FilesOmit)
		if o.Tail {
			fl.n.Log.Warn("Quorate's append-only files have search indexes as of their last rewrite: " +
				"check FT._LIST, and repeat any later changes")
		}
	}
	return loaded, nil
}

func (fl *Files) seedAOF(m *fsm.Machine, o fsm.Options, files *aof.Manifest, p *store.Loading) error {
	dir, start := fl.n.Options.Seed.AOF, time.Now()
	if dir.Single(files) {
		next, err := dir.Upgrade(files)
		if err != nil {
			return err
		}
		files = next
		fl.n.Log.Info(fmt.Sprintf("Successfully migrated an old-style AOF file (%s) into the AOF directory (%s).", dir.Name, filepath.Base(dir.Path)))
	}
	o.Tail = true // Commands can follow the RDB preamble in files of Redis 6 and older.
	l := &loader{files: fl, m: m, opt: o, progress: p, log: fl.n.Log, listed: map[rdb.UnmovableKey]bool{}}
	l.replay = fsm.NewReplay(m, time.Now().UnixMilli(), o.Level, l.failed)
	l.replay.Unknown = l.unknown
	whole, err := dir.Load(files, l, fl.n.Options.Seed.Truncated, l)
	if err == nil {
		err = l.err
	}
	if err == nil {
		err = fsm.AllowSkipping(&l.unsupported, fl.n.Options.Seed.SkipUnsupported, fl.n.Log.Warn)
		if err != nil && l.firstUnknown != "" { // Users search for Redis's wording.
			err = fmt.Errorf("Unknown command '%.128s' reading the append only file: %w", l.firstUnknown, err)
		}
	}
	if err != nil {
		return err
	}
	l.replay.Done()
	if l.failures > logFailures {
		fl.n.Log.Error(fmt.Sprintf("%d commands in the append-only files failed: the data differs from that of the server that wrote them", l.failures))
	}
	fl.note(l.loaded, whole)
	fl.n.Log.Info(fmt.Sprintf("DB loaded from append only file: %.3f seconds", time.Since(start).Seconds()))
	return nil
}

// loader replays append-only files into a state machine.
type loader struct {
	files    *Files
	m        *fsm.Machine
	opt      fsm.Options
	progress *store.Loading
	replay   *fsm.Replay
	log      hclog.Logger
	loaded   fsm.Loaded // Statistics of the base file.
	failures int        // Commands that were answered with an error.
	err      error

	unsupported  rdb.Unmovable
	listed       map[rdb.UnmovableKey]bool // By unknown.
	firstUnknown string

	searchWarning sync.Once
}

// unknown lists the first argument of an unknown command, which is normally its key.
func (l *loader) unknown(db int, args [][]byte) (proceed bool) {
	skip := l.files.n.Options.Seed.SkipUnsupported
	if skip {
		l.failed(string(args[0]), "ERR unknown command")
	}
	if len(args) < 2 {
		return skip
	}
	if key := (rdb.UnmovableKey{DB: db, Name: string(args[1])}); !l.listed[key] {
		l.listed[key], l.firstUnknown = true, cmp.Or(l.firstUnknown, string(args[0]))
		l.unsupported.Add(db, args[1], fmt.Sprintf("keys of the command %.40q", args[0]))
	}
	return true
}

// Info implements aof.Log. A file that is read only to complete a refusal must not be reported as loaded.
func (l *loader) Info(text string, pairs ...any) {
	if len(l.unsupported.Types) == 0 || l.files.n.Options.Seed.SkipUnsupported {
		l.log.Info(text, pairs...)
	}
}

// Warn implements aof.Log.
func (l *loader) Warn(text string, pairs ...any) { l.log.Warn(text, pairs...) }

// logFailures is the number of failed commands that are logged individually.
const logFailures = 20

// failed logs a command that failed during replay. It uses Redis's wording, which users search for.
func (l *loader) failed(command, reply string) {
	if l.failures++; l.failures <= logFailures {
		l.log.Error(fmt.Sprintf("== CRITICAL == This server is sending an error to its AOF-loading-client: '%.1024s' after processing the command '%.64s'", reply, strings.ToLower(command)))
	}
}

// RDB implements aof.Loader. It expires no keys, because an incremental file may extend their
// lifetime.
func (l *loader) RDB(r io.Reader) (int64, error) {
	if l.err != nil {
		return 0, l.err
	}
	var err error
	l.loaded, err = l.files.loadRDB(l.m, l.progress.RDB(r, 0), 0, l.opt, &l.unsupported)
	l.replay.EarlierHash = l.loaded.EarlierHash
	return l.loaded.Bytes, err
}

// Command implements aof.Loader.
func (l *loader) Command(args [][]byte) error {
	if l.err != nil {
		return l.err
	}
	search, changesKeys := command.InSearchModule(args)
	if changesKeys {
		l.failed(string(args[0]), "ERR this search command cannot be replayed, so its changes to keys are missing")
	}
	if search && !l.opt.Level.Has(rules.Search) {
		l.searchWarning.Do(func() { l.log.Warn(command.SearchSkipped) })
	} else {
		l.err = l.replay.Command(args)
	}
	return l.err
}

// End implements aof.Loader.
func (l *loader) End() bool {
	if l.err != nil {
		return false
	}
	unfinished, err := l.replay.End()
	l.err = err
	return unfinished
}
