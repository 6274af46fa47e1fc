package storage

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport/peer"
)

// In plain mode with more than three nodes, a node lacks replicas of some shards. To write a
// complete RDB file, it fetches one file per missing shard from a node that has a replica.
// Append-only files cannot include such shards, because they must record every write.

type groupFileRequest struct {
	Group        uint32 `json:"group"`
	Uncompressed bool   `json:"uncompressed,omitempty"`
	// Form selects the encoding of hashes with expiring fields. Older releases ignore it and use
	// the first form.
	Form rdb.Form `json:"form,omitempty"`
	// The number from the first response, or 0 in the first request.
	File   uint64 `json:"file,omitempty"`
	Offset int64  `json:"offset,omitempty"`
}

const (
	groupFilePart  = 1 << 20          // Bytes per response.
	maxGroupFiles  = 16               // Maximum number of concurrent exports.
	groupFileLasts = 30 * time.Second // How long a file is kept after its last read.
	longestFetch   = 24 * time.Hour
)

// groupFiles holds the files that other nodes are fetching. The zero value is empty, and it is safe
// for concurrent use.
type groupFiles struct {
	mu   sync.Mutex
	last uint64
	all  map[uint64]*groupFile
}

type groupFile struct {
	f      io.ReadCloser // Also implements io.ReaderAt.
	size   int64
	unused *time.Timer
}

// lend registers a file and returns its number. The file is closed when it has been idle for
// groupFileLasts.
func (gf *groupFiles) lend(f io.ReadCloser, size int64) (uint64, error) {
	gf.mu.Lock()
	defer gf.mu.Unlock()
	if len(gf.all) >= maxGroupFiles {
		return 0, errors.Join(errors.New("TRYAGAIN other nodes are fetching files from this node"), f.Close())
	}
	if gf.all == nil {
		gf.all = map[uint64]*groupFile{}
	}
	gf.last++
	number := gf.last
	gf.all[number] = &groupFile{f, size, time.AfterFunc(groupFileLasts, func() { gf.end(number) })}
	return number, nil
}

func (gf *groupFiles) end(number uint64) {
	gf.mu.Lock()
	lent := gf.all[number]
	delete(gf.all, number)
	gf.mu.Unlock()
	if lent != nil {
		lent.unused.Stop()
		_ = lent.f.Close() // The file is unlinked and was only read.
	}
}

// close closes all files.
func (gf *groupFiles) close() {
	gf.mu.Lock()
	numbers := make([]uint64, 0, len(gf.all))
	for number := range gf.all {
		numbers = append(numbers, number)
	}
	gf.mu.Unlock()
	for _, number := range numbers {
		gf.end(number)
	}
}

// part returns the response for the data at an offset.
func (gf *groupFiles) part(number uint64, offset int64) ([]byte, error) {
	gf.mu.Lock()
	defer gf.mu.Unlock()
	lent := gf.all[number]
	if lent == nil || offset < 0 || offset > lent.size {
		return nil, errors.New("TRYAGAIN the file no longer exists")
	}
	lent.unused.Reset(groupFileLasts)
	answer := make([]byte, 16+min(knob.ExportPart.Of64(groupFilePart), lent.size-offset))
	binary.BigEndian.PutUint64(answer, number)
	binary.BigEndian.PutUint64(answer[8:], uint64(lent.size))
	_, err := lent.f.(io.ReaderAt).ReadAt(answer[16:], offset)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return answer, err
}

// serveGroupFile implements core.SvcGroupFile.
func (fl *Files) serveGroupFile(_ context.Context, _ string, req []byte) ([]byte, error) {
	var r groupFileRequest
	if err := json.Unmarshal(req, &r); err != nil {
		return nil, err
	}
	if r.File == 0 {
		kind := fsm.File{Uncompressed: r.Uncompressed, Form: r.Form}
		kind.Urgent = func() bool { return true } // The other node may be shutting down.
		part, done, err := fl.partOf(r.Group, kind)
		if err != nil {
			return nil, err
		}
		defer done()
		f, size, err := fl.snapshotFile(kind, []fsm.SnapshotPart{part})
		if err != nil {
			return nil, err
		}
		if r.File, err = fl.lent.lend(f, size); err != nil {
			return nil, err
		}
	}
	return fl.lent.part(r.File, r.Offset)
}

// partOf opens a snapshot of a local replica in plain mode, including all writes acknowledged
// before the call.
func (fl *Files) partOf(group uint32, kind fsm.File) (part fsm.SnapshotPart, done func(), err error) {
	g := fl.n.Groups()[group]
	if g == nil {
		return part, nil, core.ErrNoReplica
	}
	if err := fl.forwarder.Of(group).CatchUp(); err != nil {
		return part, nil, err
	}
	if !g.AwaitWriteBacks(writeBackTimeout) {
		return part, nil, store.ErrLent
	}
	if part, done, err = g.FollowHere(kind, func() {}); err != nil {
		return part, nil, err
	}
	if part.Group, part.Term = group, g.Serving(); part.Term == 0 {
		part.Term = g.Status().Term
	}
	return part, done, nil
}

// RemoteShards returns the shards that have slots but are not in here. It returns nil in cluster
// mode.
func (fl *Files) RemoteShards(m *slots.Map, here []*store.Group) (groups []uint32) {
	if fl.n.ClusterMode() || !m.Sharded() && !fl.n.IsWitness() {
		return nil
	}
	for _, id := range m.GroupIDs() {
		if len(m.RangesOf(id)) > 0 && !slices.ContainsFunc(here, func(g *store.Group) bool { return g.ID() == id }) {
			groups = append(groups, id)
		}
	}
	return groups
}

// Whole returns an error if this node's append-only files could not record all writes of a
// plain-mode server.
func (fl *Files) Whole() error {
	if missing := fl.RemoteShards(fl.n.Map(), slices.Collect(maps.Values(fl.n.Groups()))); len(missing) > 0 {
		if fl.n.IsWitness() {
			return fmt.Errorf("%w: a witness has no data for append-only files", ErrIncomplete)
		}
		return fmt.Errorf("%w: append-only files would lack the keys of shards that have no replica "+
			"on this node. Every node has all shards only with up to %d nodes",
			ErrIncomplete, slots.Replicas)
	}
	return nil
}

// fetch downloads shards from other nodes. done closes their files.
func (fl *Files) fetch(groups []uint32, kind fsm.File) (parts []*fsm.FetchedPart, done func(), err error) {
	var files []*os.File
	done = func() {
		for _, f := range files {
			_ = f.Close() // The file is unlinked.
		}
	}
	for _, group := range groups {
		f, size, err := fl.fetchGroup(group, kind)
		if err != nil {
			return nil, done, fmt.Errorf("%w: shard %d, whose replicas are on other nodes: %w", ErrIncomplete, group, peer.Opaque(err))
		}
		files = append(files, f)
		part, err := fsm.ReadPart(f, size)
		if err != nil {
			return nil, done, fmt.Errorf("%w: group %d: %w", ErrIncomplete, group, err)
		}
		parts = append(parts, part)
	}
	return parts, done, nil
}

// fetchGroup downloads a shard from the first member that can provide it.
func (fl *Files) fetchGroup(group uint32, kind fsm.File) (f *os.File, size int64, err error) {
	m := fl.n.Map()
	mg := m.Groups[group]
	if mg == nil {
		return nil, 0, errors.New("it no longer exists")
	}
	if f, err = os.CreateTemp(fl.n.Options.Dir, "fetched-*.rdb"); err != nil {
		return nil, 0, err
	}
	if err = os.Remove(f.Name()); err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	err = errors.New("no node that has it responds")
	for _, id := range mg.Members {
		node := m.Nodes[id]
		if node == nil || node.Witness || id == fl.n.ID() || !fl.n.Mux.Up(id) {
			continue
		}
		if size, err = fl.fetchFrom(node, groupFileRequest{Group: group, Uncompressed: kind.Uncompressed, Form: kind.Form}, f); err == nil {
			return f, size, nil
		}
	}
	return nil, 0, errors.Join(err, f.Close())
}

// fetchFrom downloads a shard from one node into f.
func (fl *Files) fetchFrom(node *slots.Node, r groupFileRequest, f *os.File) (size int64, err error) {
	stopped, end := fl.n.StopContext()
	defer end()
	// The first response comes only after the whole file is written. Dead connections are detected
	// separately.
	ctx, cancel := context.WithTimeout(stopped, longestFetch)
	defer cancel()
	for size = 1; r.Offset < size; {
		req, err := json.Marshal(r)
		if err != nil {
			return 0, err
		}
		answer, err := fl.n.Mux.Call(ctx, node.ID, node.PeerAddr(), core.SvcGroupFile, req)
		if err != nil {
			return 0, err
		}
		if len(answer) <= 16 {
			return 0, errors.New("the file is truncated")
		}
		r.File, size = binary.BigEndian.Uint64(answer), int64(binary.BigEndian.Uint64(answer[8:]))
		if _, err := f.WriteAt(answer[16:], r.Offset); err != nil {
			return 0, err
		}
		r.Offset += int64(len(answer) - 16)
	}
	return size, nil
}

// CloseExports closes the files that other nodes are fetching.
func (fl *Files) CloseExports() { fl.lent.close() }
