package backup

import (
	"context"
	"strconv"
	"sync"

	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/internal/staging"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file uploads a backup (the source) for an atomic restore. Each shard receives its keys as
// one byte stream, which it stages: it stores the stream without changing its data until the
// restore commits (staged.go). Each STAGE WRITE carries its offset, so it can be repeated after a
// lost connection or a failover. Periodic STAGE STATUS requests keep idle shards from discarding
// their streams.

// send divides the source among the shards, and returns when each has its whole stream.
func (s *stagedRestore) send(parent context.Context, defs *staging.Definitions) error {
	ctx, cancel := context.WithCancelCause(parent)
	var senders, keeper sync.WaitGroup
	defer keeper.Wait()
	defer cancel(nil)
	keeper.Go(func() { // Ends with ctx.
		for retry.Sleep(ctx, staging.KeepAliveEvery) {
			_ = s.stage(ctx, new(any), "STATUS", s.id) // The senders notice any lasting failure.
		}
	})
	owners, err := staging.Owners(s.shards)
	if err != nil {
		return err
	}
	indexMemory, err := s.measureIndexes(ctx, s.indexes.create, owners, len(s.shards))
	if err != nil {
		return err
	}
	s.show.begin("restore", s.s.size)
	var streams []*shardStream
	for i, st := range s.shards {
		defs.IndexMemory = indexMemory[i]
		w := &shardStream{ctx: ctx, full: make(chan []byte, 1)}
		senders.Go(func() { // Ends when w is closed, or after an error.
			if err := s.upload(ctx, st.Shard, w.full); err != nil {
				cancel(err)
			}
		})
		w.encoder, streams = staging.NewEncoder(w, defs), append(streams, w)
	}
	encoderOf := func(key []byte) *staging.Encoder { return streams[owners[hashslot.Of(key)]].encoder }
	if err := s.encode(ctx, encoderOf); err != nil {
		cancel(err)
	}
	for _, w := range streams {
		if err := w.close(); err != nil {
			cancel(err)
		}
	}
	senders.Wait()
	return context.Cause(ctx)
}

// encode reads the source, and passes each key to its encoder.
func (s *stagedRestore) encode(ctx context.Context, encoderOf func(key []byte) *staging.Encoder) error {
	_, err := s.s.read(ctx, s.show, func(rec *rdb.Record, _ int64) error {
		if h, ok := s.wantedHidden(rec); ok {
			return encoderOf(h.Key).Hidden(h)
		}
		if db, wanted := target(s.top, rec.DB, s.o.DB); wanted && rec.Kind == rdb.KeyValue {
			return encoderOf(rec.Key).Key(db, rec)
		}
		return nil
	})
	return err
}

// upload writes the pieces of a shard's stream in order. It keeps a connection for as long as that works.
func (s *stagedRestore) upload(ctx context.Context, shard uint32, pieces <-chan []byte) error {
	piece, more := <-pieces
	for at := 0; more; {
		began := at
		err := s.top.anywhere(ctx, func(c *conn) error {
			for ; more; piece, more = <-pieces {
				_, err := c.do("STAGE", "WRITE", s.id, strconv.Itoa(int(shard)), strconv.Itoa(at), string(piece))
				if err != nil && at > began && isPassing(err) {
					return nil // After progress, the time for retries starts again.
				} else if err != nil {
					return err
				}
				at += len(piece)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// shardStream cuts the output of an encoder into pieces for upload.
type shardStream struct {
	ctx     context.Context
	encoder *staging.Encoder
	piece   []byte
	full    chan []byte
}

// Write implements io.Writer.
func (w *shardStream) Write(b []byte) (int, error) {
	for rest := b; len(rest) > 0; {
		n := min(len(rest), staging.MaxWrite-len(w.piece))
		if w.piece, rest = append(w.piece, rest[:n]...), rest[n:]; len(w.piece) == staging.MaxWrite {
			w.flush()
		}
	}
	return len(b), context.Cause(w.ctx)
}

func (w *shardStream) flush() {
	select {
	case w.full <- w.piece:
	case <-w.ctx.Done():
	}
	w.piece = nil
}

// close ends the stream. After an error it stays incomplete, so that it can never be committed.
func (w *shardStream) close() error {
	defer close(w.full)
	if w.ctx.Err() != nil {
		return nil
	}
	defer w.flush()
	return w.encoder.Close()
}
