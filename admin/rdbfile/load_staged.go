package rdbfile

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/fsm/search"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/internal/staging"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file replaces a running server's data with an RDB file, for DEBUG RELOAD NOSAVE. It uses an
// atomic restore (fsm/staging.go), so that a failure leaves no mix of old and new data. Each shard
// first receives its keys through its Raft log and keeps them on disk (staging). One commit then
// deletes the old data in all shards, and they load the new keys.

// stagedLoad is one such restore. It implements staging.Client.
type stagedLoad struct {
	server *node.Restores
	file   *os.File
	defs   staging.Definitions

	// These describe the current attempt.
	id     uint64
	shards []staging.Status
	owners []int // Each slot's position in shards.
}

// importStaged returns when all shards have loaded the file.
func importStaged(ctx context.Context, r *node.Restores, f *os.File, defs staging.Definitions) error {
	l := &stagedLoad{server: r, file: f, defs: defs}
	if known, err := staging.Replace(ctx, l); !known {
		return fmt.Errorf("%s: %w", staging.OutcomeUnknown, err)
	} else if err != nil {
		return err
	}
	for b := (retry.Backoff{Min: time.Millisecond, Max: 100 * time.Millisecond, Factor: 2}); b.Sleep(ctx); {
		all, err := r.Status(ctx, l.id)
		if err != nil {
			return fmt.Errorf("the old data is deleted, and the shards finish loading on their own: %w", err)
		}
		if !slices.ContainsFunc(all, func(st staging.Status) bool { return st.Phase == staging.Loading }) {
			return nil
		}
	}
	return ctx.Err()
}

// Stage implements staging.Client.
func (l *stagedLoad) Stage(ctx context.Context, id uint64) (err error) {
	l.id = id
	if l.shards, err = l.server.Begin(ctx, id); err != nil {
		return err
	}
	if l.owners, err = staging.Owners(l.shards); err != nil {
		return err
	}
	return l.send(ctx, l.defs)
}

// Commit implements staging.Client.
func (l *stagedLoad) Commit(ctx context.Context) error {
	_, err := l.server.Commit(ctx, l.id)
	return err
}

// Abort implements staging.Client.
func (l *stagedLoad) Abort(ctx context.Context) ([]staging.Status, error) {
	return l.server.Abort(ctx, l.id)
}

// Moved implements staging.Client.
func (*stagedLoad) Moved(err error) bool { return strings.HasSuffix(err.Error(), fsm.ErrStageMoved) }

// send divides the file among the shards.
func (l *stagedLoad) send(ctx context.Context, defs staging.Definitions) error {
	sizers, err := l.measure(ctx, &defs)
	if err != nil {
		return err
	}
	streams, encoders := make([]*bufio.Writer, len(l.shards)), make([]*staging.Encoder, len(l.shards))
	for i, st := range l.shards {
		defs.IndexMemory = sizers[i].Bytes()
		streams[i] = bufio.NewWriterSize(&shardWriter{ctx: ctx, load: l, shard: st.Shard}, staging.MaxWrite)
		encoders[i] = staging.NewEncoder(streams[i], &defs)
	}
	err = l.read(ctx, func(rec *rdb.Record) error {
		if h, ok := staging.HiddenIn(rec); ok {
			return encoders[l.owners[hashslot.Of(h.Key)]].Hidden(h)
		}
		if rec.Kind != rdb.KeyValue {
			return nil
		}
		return encoders[l.owners[hashslot.Of(rec.Key)]].Key(rec.DB, rec)
	})
	for i := 0; err == nil && i < len(streams); i++ {
		if err = encoders[i].Close(); err == nil {
			err = streams[i].Flush()
		}
	}
	return err
}

// measure finds out how much memory the indexes of each shard will need.
func (l *stagedLoad) measure(ctx context.Context, defs *staging.Definitions) ([]*search.Sizer, error) {
	sizers := make([]*search.Sizer, len(l.shards))
	for i := range sizers {
		sizers[i] = search.NewSizer(defs.Add.Indexes, time.Now().UnixMilli())
	}
	if len(defs.Add.Indexes) == 0 {
		return sizers, nil
	}
	return sizers, l.read(ctx, func(rec *rdb.Record) error {
		if rec.Kind == rdb.KeyValue {
			sizers[l.owners[hashslot.Of(rec.Key)]].Add(rec.DB, string(rec.Key), &rec.Value, rec.ExpireAt)
		}
		return nil
	})
}

// read is like eachRecord, and keeps the restore alive.
func (l *stagedLoad) read(ctx context.Context, visit func(*rdb.Record) error) error {
	last := time.Now()
	return eachRecord(l.file, func(rec *rdb.Record) error {
		if time.Since(last) > staging.KeepAliveEvery {
			_, _ = l.server.Status(ctx, l.id) // The commit notices any lasting failure.
			last = time.Now()
		}
		return visit(rec)
	})
}

// shardWriter appends to the staged stream of one shard.
type shardWriter struct {
	ctx   context.Context
	load  *stagedLoad
	shard uint32
	at    uint64
}

// Write implements io.Writer.
func (w *shardWriter) Write(b []byte) (n int, err error) {
	for piece := range slices.Chunk(b, staging.MaxWrite) {
		if err := w.load.server.Write(w.ctx, w.load.id, w.shard, w.at, piece); err != nil {
			return n, err
		}
		n, w.at = n+len(piece), w.at+uint64(len(piece))
	}
	return n, nil
}
