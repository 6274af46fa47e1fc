package tool

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/quorate/quorate/node/offline"
	"github.com/quorate/quorate/slots"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/aof"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/security"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport"
)

func exportLog(f *call) action {
	dir := f.String("dir", "", "The node's `directory`: the value of its dir or quorate-data-dir directive")
	to := f.String("out", "", "Write the files to `DIRECTORY`, which must be empty or not exist")
	databases := f.Int("databases", 16, "The `number` in the node's databases directive")
	uncertain := f.Bool("uncertain", false, "Include entries that are not known to be committed")
	return func(ctx context.Context, _ []string, out, progress io.Writer) (err error) {
		if *dir == "" || *to == "" {
			return misused(f, "--dir and --out are required")
		}
		defer func() {
			if err != nil {
				err = fmt.Errorf("quorate log export: %w", err)
			}
		}()
		n, err := offline.OpenStopped(*dir)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, n.Close()) }()
		undo, err := emptyDir(*to)
		if err != nil {
			return err
		}
		defer func() {
			if err != nil {
				err = errors.Join(err, undo())
			}
		}()
		e := &export{node: n, databases: *databases, uncertain: *uncertain, progress: progress}
		if n.Cluster {
			e.databases = 1
		}
		defer e.close()
		for _, g := range n.Groups() {
			if g == 0 {
				continue // the map of slots, no data
			}
			if err := e.open(g); err != nil {
				return fmt.Errorf("group %d: %w", g, err)
			}
		}
		if len(e.parts) == 0 {
			return errors.New("the node has no replica of any group")
		}
		if err := e.align(); err != nil {
			return err
		}
		if err := e.write(ctx, aof.Dir{Path: *to, Name: "appendonly.aof"}); err != nil {
			return err
		}
		fmt.Fprintln(progress, "warning: "+fsm.FilesOmit)
		e.warnOfMissingShards()
		e.report(out, *to)
		return nil
	}
}

// emptyDir makes a directory, or finds an empty one. undo empties it again.
func emptyDir(path string) (undo func() error, err error) {
	names, err := os.ReadDir(path)
	made := errors.Is(err, fs.ErrNotExist)
	if made {
		err = os.MkdirAll(path, 0o755)
	}
	if err != nil {
		return nil, err
	}
	if len(names) > 0 {
		return nil, fmt.Errorf("%s is not empty, so nothing was written", path)
	}
	return func() error {
		if made {
			return os.RemoveAll(path)
		}
		names, err := os.ReadDir(path)
		for _, n := range names {
			err = errors.Join(err, os.RemoveAll(filepath.Join(path, n.Name())))
		}
		return err
	}, nil
}

// export is one run of the command.
type export struct {
	node      *offline.Stopped
	databases int
	uncertain bool
	progress  io.Writer
	parts     []*part
	db        int  // selected at the end of the increment
	again     bool // commands can't express what the entries did: see write
}

// part is a group of it.
type part struct {
	group       uint32
	archive     *store.Archive
	machine     *fsm.Machine
	first, last uint64 // entries that are exported
	left        uint64 // entries that aren't
}

func (e *export) open(group uint32) error {
	a, err := e.node.Archive(group)
	if err != nil {
		return err
	}
	p := &part{group: group, archive: a}
	e.parts = append(e.parts, p)
	if p.first, p.last, err = a.Behind(); err != nil {
		return err
	}
	committed, err := a.Committed(e.node.ID)
	if err != nil {
		return err
	}
	if !e.uncertain && committed < p.last {
		p.left = p.last - max(committed, p.first-1)
		p.last -= p.left
	}
	o := fsm.Options{Databases: e.databases, Cluster: e.node.Cluster, Shard: !e.node.Cluster && group != slots.FirstGroup, Commands: allCommands()}
	if o.Skip, err = e.node.Skip(group); err != nil {
		return err
	}
	fmt.Fprintf(e.progress, "group %d: reading the snapshot\n", group)
	p.machine, err = a.State(o)
	return err
}

// allCommands are what the rules of users can name, as in a server: entries of
// scripts carry such rules.
var allCommands = sync.OnceValue(func() *security.Commands {
	table := transport.NewTable((&admin.Admin{}).Commands()...)
	return security.NewUsers(transport.SecurityCommands(table)).Commands
})

func (e *export) close() {
	for _, p := range e.parts {
		_ = p.archive.Close() // it was only read
	}
}

// write writes base, increment, and last the manifest, without which the others are nothing.
func (e *export) write(ctx context.Context, to aof.Dir) error {
	m := aof.NewManifest(to.Name)
	base, increment := filepath.Join(to.Path, m.Base.Name), filepath.Join(to.Path, m.Increments[0].Name)
	if err := writeSynced(base, e.writeBase); err != nil {
		return err
	}
	if err := writeSynced(increment, func(w io.Writer) error { return e.writeEffects(ctx, w) }); err != nil {
		return err
	}
	if err := e.complete(); err != nil {
		return err
	}
	if e.again {
		// A command about all there is (FLUSHALL) was one of a single group, slots have come
		// or gone, search indexes have changed, or Redis could not apply an effect. Then the base
		// has everything.
		if err := errors.Join(writeSynced(base, e.writeBase), writeSynced(increment, func(io.Writer) error { return nil })); err != nil {
			return err
		}
	}
	return to.WriteManifest(m)
}

// writeBase writes the state of all groups.
func (e *export) writeBase(w io.Writer) error {
	file := fsm.File{AOFBase: true, Notice: func(key string) error {
		_, err := fmt.Fprintf(e.progress, "key %.200q has a field that expires, so the base file uses the format of Valkey 9.0, which redis-server cannot read\n", key)
		return err
	}}
	var parts []fsm.SnapshotPart
	for _, p := range e.parts {
		file.Now = p.machine.Now()
		s := p.machine.BeginFile(file)
		defer s.Release()
		parts = append(parts, fsm.SnapshotPart{Snapshot: s, Lock: &sync.Mutex{}})
	}
	return fsm.WriteFile(w, file, parts)
}

// writeEffects applies the entries and writes what they do.
func (e *export) writeEffects(ctx context.Context, w io.Writer) error {
	e.db = -1
	for _, p := range e.parts {
		if p.first <= p.last {
			fmt.Fprintf(e.progress, "group %d: applying entries %d to %d\n", p.group, p.first, p.last)
		}
		e.again = e.again || p.machine.Staging().Loading() // Loading has no effects.
		indexes := catalog.Catalog{Indexes: p.machine.Catalog().Indexes}
		for i := p.first; i <= p.last; i++ {
			if err := ctx.Err(); err != nil {
				return err
			}
			l, err := p.archive.Entry(i)
			if err != nil {
				return fmt.Errorf("group %d: %w", p.group, err)
			}
			if l.Type != raft.LogCommand || i <= p.machine.Index() {
				continue
			}
			p.machine.Record(true, e.db)
			if err := p.machine.Apply(i, l.Data, nil); err != nil {
				return fmt.Errorf("group %d: %w", p.group, err)
			}
			effects := p.machine.TakeEffects()
			e.again = e.again || effects.Moved || effects.Whole && len(e.parts) > 1 ||
				slices.ContainsFunc(effects.Required, func(r fsm.Requirement) bool { return r.InFiles })
			if e.db = effects.DB; len(effects.Commands) > 0 {
				if _, err := w.Write(effects.Commands); err != nil {
					return err
				}
			}
		}
		p.machine.Record(false, -1)
		e.again = e.again || !indexes.SameContent(catalog.Catalog{Indexes: p.machine.Catalog().Indexes})
	}
	return nil
}

// exportedKeys counts the keys that a file of the current state has. Files omit leases, attached
// keys and the streams of captures.
func (p *part) exportedKeys() int64 {
	file := fsm.SnapshotPart{Snapshot: p.machine.BeginFile(fsm.File{Now: p.machine.Now()})}
	defer file.Release()
	return file.Origin().Keys
}

// warnOfMissingShards names the shards that own slots but have no replica on this node. An
// unreadable slot map does not fail the export, which may be the only way to rescue the data.
func (e *export) warnOfMissingShards() {
	here := e.node.Groups()
	if !e.node.Cluster && !slices.Contains(here, 0) {
		return // A plain server without a control group has only one shard.
	}
	m, err := e.node.SlotMap()
	if err != nil {
		fmt.Fprintf(e.progress, "warning: cannot check whether the export includes every shard: %v\n", err)
		return
	}
	for _, g := range m.GroupIDs() {
		var ranges []string
		for _, r := range m.RangesOf(g) {
			ranges = append(ranges, r.String())
		}
		if len(ranges) > 0 && !slices.Contains(here, g) {
			fmt.Fprintf(e.progress, "warning: the export is incomplete: this node has no replica of group %d (slots %s), so that shard's keys are missing. "+
				"Also export a node that has a replica, or use \"quorate backup\" on the running cluster\n", g, strings.Join(ranges, ", "))
		}
	}
}

func (e *export) report(out io.Writer, to string) {
	for _, p := range e.parts {
		fmt.Fprintf(out, "group %d: %s, up to entry %d\n", p.group, counted(p.exportedKeys(), "key", "keys"), p.last)
		if p.left > 0 {
			fmt.Fprintf(out, "group %d: the last %d entries are not known to be committed and were left out (--uncertain includes them)\n", p.group, p.left)
		}
	}
	fmt.Fprintf(out, "written to %s\n", to)
}

// writeSynced writes a file that is on stable storage when it returns.
func writeSynced(path string, write func(io.Writer) error) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o644)
	if err != nil {
		return err
	}
	w := bufio.NewWriterSize(f, 1<<20)
	if err = write(w); err == nil {
		err = errors.Join(w.Flush(), f.Sync())
	}
	return errors.Join(err, f.Close())
}
