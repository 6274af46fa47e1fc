package rdbfile

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/staging"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store"
)

// This file loads an RDB file into a running server, for DEBUG RELOAD NOSAVE. A standalone node
// with enough memory imports it directly (store.Group.Import). Otherwise, or with regions, the data
// goes through the Raft log as a staged restore (load_staged.go). With MERGE, or below feature
// level 8, the keys are written with commands instead. Both methods validate the whole file first,
// so that a damaged file changes nothing.

// runner executes a batch of commands, either on one shard or routed by key.
type runner interface {
	Do(*fsm.Unit) error
}

// dumpWriter executes the commands that load an RDB file, in batches.
type dumpWriter struct {
	front  runner
	groups []runner // All shards, for keyless commands.
	ops    []fsm.Op
	size   int // Approximate size of ops in bytes.
}

// batchBytes is the size at which a batch is flushed.
const batchBytes = 1 << 20

// importReplicated replaces the data with a file, or merges the two, through the log.
func (k *Keeper) importReplicated(w *dumpWriter, f *os.File, merge bool) (n fsm.Loaded, err error) {
	indexes, err := k.Node.Queries.List(context.Background())
	if err != nil {
		return n, err
	}
	captures, err := k.Node.Captures.List(context.Background())
	if err != nil {
		return n, err
	}
	var codes []string
	level := k.Node.Level()
	err = eachRecord(f, func(rec *rdb.Record) error {
		n.Modules.Note(rec)
		switch all, err := catalog.CollectIndex(slices.Clip(indexes), rec); {
		case err != nil || len(all) > len(indexes):
			n.SkippedIndexes++
		case rec.Kind == rdb.FunctionLibrary:
			codes = append(codes, string(rec.Text))
		case rec.Kind == rdb.KeyValue && rec.DB >= k.Config.Current().DatabaseCount():
			return fmt.Errorf("there are keys in database %d", rec.DB)
		case rec.Kind == rdb.KeyValue:
			for _, c := range captures {
				if c.DB == rec.DB && c.Name == string(rec.Key) {
					return fmt.Errorf("key %.80q has the name of a capture: drop the capture first", rec.Key)
				}
			}
			if rec.ExpireAt != 0 && rec.ExpireAt <= time.Now().UnixMilli() {
				n.Expired++
			} else {
				n.Keys++
			}
			return fsm.CheckValueLevel(rec, level)
		}
		return nil
	})
	if err == nil {
		err = fsm.CheckFunctions(codes)
	}
	if err != nil {
		return n, err
	}
	if !merge && level.Has(rules.StagedRestore) {
		defs := staging.Definitions{Libraries: codes, Add: catalog.Catalog{Indexes: indexes}}
		return n, importStaged(context.Background(), k.Node.Restores, f, defs)
	}
	return n, k.importByWrites(w, f, codes, merge)
}

// importByWrites loads a checked file and its function libraries with commands.
func (k *Keeper) importByWrites(w *dumpWriter, f *os.File, codes []string, merge bool) (err error) {
	if !merge {
		err = k.Node.Queries.Preserve(context.Background(), func() error {
			return errors.Join(w.everywhere("FLUSHALL"), w.everywhere("FUNCTION", "FLUSH"))
		})
	}
	for _, code := range codes {
		err = errors.Join(err, w.everywhere("FUNCTION", "LOAD", "REPLACE", code))
	}
	if err != nil {
		return err
	}
	err = eachRecord(f, func(rec *rdb.Record) error {
		if rec.Kind != rdb.KeyValue {
			return nil
		}
		op := fsm.RestoreRecord(rec, k.Node.Level())
		op.Args = append(op.Args, []byte("REPLACE"))
		return w.add(op)
	})
	return errors.Join(err, w.flush())
}

// add appends a command to the batch, and flushes the batch if it is full.
func (w *dumpWriter) add(op fsm.Op) error {
	for _, arg := range op.Args {
		w.size += len(arg) + 16
	}
	if w.ops = append(w.ops, op); w.size < batchBytes {
		return nil
	}
	return w.flush()
}

// everywhere runs a keyless command on every shard.
func (w *dumpWriter) everywhere(words ...string) error {
	args := make([][]byte, len(words))
	for i, word := range words {
		args[i] = []byte(word)
	}
	op, _ := fsm.StreamStep(args, 0, nil) // Callers pass only known commands.
	for _, g := range w.groups {
		err := w.add(op)
		if err == nil {
			err = w.run(g.Do)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// flush runs the pending commands on the shards that own their keys.
func (w *dumpWriter) flush() error { return w.run(w.front.Do) }

func (w *dumpWriter) run(do func(*fsm.Unit) error) error {
	if len(w.ops) == 0 {
		return nil
	}
	u := &fsm.Unit{Ops: w.ops, Reply: &resp.Writer{Proto: 2}}
	w.ops, w.size = nil, 0
	if err := do(u); err != nil {
		return err
	}
	if at := bytes.IndexByte(u.Reply.Buf, '-'); u.Reply.Errors > 0 && at >= 0 { // the replies are +OK or errors
		text, _, _ := bytes.Cut(u.Reply.Buf[at+1:], []byte("\r\n"))
		return errors.New(string(text))
	}
	return nil
}

// eachRecord reads a file from its beginning; a record is valid until visit returns.
func eachRecord(f *os.File, visit func(*rdb.Record) error) error {
	if _, err := f.Seek(0, io.SeekStart); err != nil {
		return err
	}
	return rdb.ReadForeign(f, func(rec *rdb.Record, _ int64) error { return visit(rec) })
}

// Load replaces the data with the contents of the RDB file, or adds them if merge is set.
func (k *Keeper) Load(merge bool) error {
	if k.Node.Router.Cluster() {
		return errors.New("a cluster node does not load its RDB file")
	}
	for _, g := range k.Node.Groups() {
		if !merge && g.Region.Now().Merges() { // This region could delete keys that it may not write.
			return errors.New(`several regions write to the database, or have done so: use "quorate restore --flush"`)
		}
	}
	path := k.dumpPath()
	head, err := node.ReadHead(path)
	if err != nil {
		return err
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	loaded, err := k.importFile(f, merge)
	if err != nil {
		return err
	}
	loaded.WarnSkipped(k.Node.Log().Warn)
	k.mu.Lock()
	k.reloaded = &loaded
	k.mu.Unlock()
	k.knows(path, head)
	return nil
}

// importFile loads a file directly if the node is standalone, and otherwise through the log.
func (k *Keeper) importFile(f *os.File, merge bool) (loaded fsm.Loaded, err error) {
	var only *store.Group
	k.Node.Bootstrap.WhileStandalone(func() {
		for _, only = range k.Node.Groups() {
			direct := fitsBeside(only, f)
			if direct {
				loaded, err = only.Import(f, merge)
			}
			if !direct || errors.Is(err, store.ErrNotAlone) {
				loaded, err = k.importReplicated(&dumpWriter{front: only, groups: []runner{only}}, f, merge)
			}
		}
	})
	if only != nil {
		return loaded, err
	}
	front := k.Node.Forwarder.Sessions()
	if front == nil {
		return loaded, store.ErrNotLeader
	}
	w := &dumpWriter{front: front}
	for _, id := range k.Node.Map().GroupIDs() {
		w.groups = append(w.groups, k.Node.Forwarder.Of(id))
	}
	return k.importReplicated(w, f, merge)
}

// fitsBeside reports whether there is certainly memory for a direct import, which holds the new data
// twice beside the old.
func fitsBeside(g *store.Group, f *os.File) bool {
	const bestCompression = 100
	info, err := f.Stat()
	return err == nil && headroom.Left()/3 > bestCompression*info.Size()+g.Eviction.UsedMemory()
}

// lastLoad returns the statistics of the last file loaded. For the load at startup, it asks the
// node, because clients may run INFO before Served is called.
func (k *Keeper) lastLoad() fsm.Loaded {
	k.mu.Lock()
	again := k.reloaded
	k.mu.Unlock()
	if again != nil {
		return *again
	}
	return k.Node.Loaded()
}
