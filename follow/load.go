package follow

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/rules"
)

// This file completes a full synchronization from the source, the external server that this one
// replicates (REPLICAOF). It turns the source's RDB file into commands and commits them through the
// shard's Raft log, so that every replica of the shard gets the data.

// entryBytes is the approximate amount of RDB or stream data in one Raft entry.
const entryBytes = 1 << 20

// chunk is the part of the RDB file that goes into one Raft entry.
type chunk struct {
	ops  []fsm.Op
	keys int64
}

// load replaces the shard's data with the RDB file, which is the source's state at position. The
// first Raft entry deletes the old data, and later ones restore the keys. Until the last entry, the
// data is incomplete and clients get -LOADING. An interrupted load requires a new full
// synchronization.
func (s *session) load(ctx context.Context, f *file, position fsm.Following) error {
	began := time.Now()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	chunks, failed := make(chan chunk, 2), make(chan error, 1)
	db := 0 // selected in the stream when the file was made
	// Owned by load, which waits for its result. Stops at the end of the file, on an error, or with
	// ctx.
	go func() {
		err := s.chunks(ctx, f, &db, chunks)
		failed <- err
		close(chunks)
	}()
	next := position
	next.Loaded, next.Failed = 0, 0
	first := []fsm.Op{s.builtinOp("FLUSHALL"), s.builtinOp("FUNCTION", "FLUSH")}
	for _, code := range f.codes {
		first = append(first, s.builtinOp("FUNCTION", "LOAD", code))
	}
	replies, err := s.commit(ctx, next, first)
	if err == nil {
		err = firstError(replies)
	}
	for c := range chunks {
		if err != nil {
			cancel()
			continue // Drain the channel until the reader has stopped.
		}
		next.Loaded += c.keys
		err = s.commitChunk(ctx, next, c)
	}
	if cerr := <-failed; err == nil {
		err = cerr
	}
	if err != nil {
		return fmt.Errorf("load the primary's RDB file: %w", err)
	}
	next.Loaded, next.DB = -1, db
	last := &batch{}
	if len(f.indexes) > 0 {
		last.ops = []fsm.Op{setIndexes(nil, f.indexes)}
	}
	if err = s.commitBatch(ctx, next, last); err == nil {
		s.f.update(func(st *Status) { st.FullSyncs++ })
		s.f.log.Info("Done loading RDB", "keys", f.keys, "took", time.Since(began).Round(time.Millisecond))
	}
	return err
}

// commitChunk commits a chunk, and returns the first error of its commands. If their replies were
// lost, it runs them again, and replaces the keys that they have already restored.
func (s *session) commitChunk(ctx context.Context, next fsm.Following, c chunk) error {
	replies, err := s.commit(ctx, next, c.ops)
	for err == nil && replies == nil {
		ops := slices.Clone(c.ops)
		for i, op := range ops {
			if op.Cmd.Name == "RESTORE" {
				ops[i].Args = append(slices.Clip(op.Args), []byte("REPLACE"))
			}
		}
		replies, err = s.commit(ctx, next, ops)
	}
	if err != nil {
		return err
	}
	return firstError(replies)
}

// builtinOp returns the operation for a command that is known to exist on this server.
func (s *session) builtinOp(words ...string) fsm.Op {
	args := make([][]byte, len(words))
	for i, w := range words {
		args[i] = []byte(w)
	}
	op, _ := fsm.StreamStep(args, 0, nil)
	return op
}

// chunks converts the RDB file to operations, and sends them to out in chunks of about entryBytes.
// It sets db to the stream's selected database if the file records it.
func (s *session) chunks(ctx context.Context, f *file, db *int, out chan<- chunk) error {
	var c chunk
	bytesIn := 0
	send := func() error {
		if len(c.ops) == 0 {
			return nil
		}
		select {
		case out <- c:
		case <-ctx.Done():
			return errEnded
		}
		c, bytesIn = chunk{}, 0
		return nil
	}
	add := func(op fsm.Op) error {
		c.ops = append(c.ops, op)
		for _, a := range op.Args {
			bytesIn += len(a) + 16
		}
		if bytesIn < entryBytes {
			return nil
		}
		return send()
	}
	err := f.read(ctx, func(rec *rdb.Record) error {
		switch {
		case rec.Kind == rdb.KeyValue:
			c.keys++
			if hasProducers(&rec.Value) && !s.g.Startup.Level().Has(rules.StreamConsumers) {
				s.f.log.Warn("the feature level is too low for a stream's deduplication state", "key", fmt.Sprintf("%.80s", rec.Key))
			}
			return add(fsm.RestoreRecord(rec, s.g.Startup.Level()))
		// Before Redis 7, the stream may call these scripts with EVALSHA.
		case rec.Kind == rdb.AuxField && string(rec.Name) == "lua":
			return add(s.builtinOp("SCRIPT", "LOAD", string(rec.Text)))
		case rec.Kind == rdb.AuxField && string(rec.Name) == "repl-stream-db":
			if n, err := strconv.Atoi(string(rec.Text)); err == nil && n >= 0 && n < s.f.o.Databases {
				*db = n
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return send()
}

func hasProducers(v *keyspace.Value) bool {
	return v.Kind() == keyspace.KindStream && v.Stream().Producers() != nil
}
