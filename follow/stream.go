package follow

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/quorate/quorate/aof"
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/indexedit"
)

// With REPLICAOF, this server can replicate an external Redis-compatible server, the source. The
// source's commands wait in a buffer (the spool) until the shard's primary can commit them.
//
// This file turns the source's replication stream into Raft entries. One goroutine parses commands
// into the next batch while another commits the previous one, so the batch size adapts to the speed
// of the log. A batch never ends inside a transaction.

// batch is the part of the stream that goes into one Raft entry.
type batch struct {
	ops          []fsm.Op
	bytes        int
	offset       int64 // replication offset after the last command
	db           int
	edits        []indexedit.Edit
	failures     []failure
	ackRequested bool // the source has sent REPLCONF GETACK
	publications []publication
}

// failure is a command that did not have the same effect here as on the other server.
type failure struct{ command, reason string }

func (b *batch) fail(command, reason string) {
	b.failures = append(b.failures, failure{command, reason})
}

// add appends a command that may change data.
func (b *batch) add(args [][]byte, names command.Names) {
	op, known := fsm.StreamStep(args, b.db, names)
	if e, ok := indexedit.Of(b.db, args); ok {
		b.edits = append(b.edits, e)
	}
	switch search, changesKeys := command.InSearchModule(args); {
	case changesKeys:
		b.fail(string(args[0]), "this server cannot replay its changes to keys")
	case search:
	case !known:
		b.fail(fmt.Sprintf("%.64s", args[0]), "this server has no such command")
	case op.Cmd != nil:
		if b.ops = append(b.ops, op); op.LacksTimestamp() {
			b.fail(op.Cmd.Name, fsm.NoTimestamp)
		}
	}
	for _, a := range args {
		b.bytes += len(a) + 32
	}
}

// publication is a PUBLISH or SPUBLISH, which is delivered after its batch commits.
type publication struct {
	shard            bool
	channel, payload []byte
}

// batcher passes batches from the parser to the committer, and merges them while the committer is
// busy.
type batcher struct {
	mu      sync.Mutex
	changed sync.Cond
	pending *batch // nil if no commands are waiting
	err     error
}

// stream commits the spooled replication stream to the Raft log until an error occurs.
func (s *session) stream(ctx context.Context) error {
	g := &batcher{}
	g.changed.L = &g.mu
	defer context.AfterFunc(ctx, func() { g.end(errEnded) })()
	stopped := make(chan struct{})
	start, db := s.at.Offset, s.at.DB
	// Owned by stream, which closes the spool and waits.
	go func() {
		defer close(stopped)
		g.end(s.parse(g, start, db))
	}()
	defer func() {
		g.end(errEnded)
		s.spool.close()
		<-stopped
	}()
	for {
		b, err := g.take()
		if err != nil {
			return err
		}
		next := s.at
		next.Offset, next.DB = b.offset, b.db
		if err := errors.Join(s.addSeriesDefaults(b), s.adaptSketches(b)); err != nil {
			return err
		}
		s.editIndexes(b)
		if err := s.commitBatch(ctx, next, b); err != nil {
			return err
		}
		for _, n := range b.publications {
			s.f.o.Publish(n.shard, n.channel, n.payload)
		}
		if b.ackRequested {
			if err := s.ack(); err != nil {
				return err
			}
		}
	}
}

// commitBatch commits a batch and counts its failures. The other server sends only commands that it
// has executed, so each failure means that the data may differ.
//
// The count is a lower bound. Only the replies show which commands have failed, and they are lost
// if the entry commits while this node loses its leadership or crashes. The same can happen before
// the second entry records the count. Unlike a chunk of a load, a batch cannot safely run again.
func (s *session) commitBatch(ctx context.Context, next fsm.Following, b *batch) error {
	before := next.Failed
	next.Failed += int64(len(b.failures))
	replies, err := s.commit(ctx, next, b.ops)
	if err != nil {
		return err
	}
	eachReply(replies, func(i int, r []byte) {
		if i >= len(b.ops) {
			return
		}
		if reason := failureIn(&b.ops[i], r); reason != "" {
			b.fail(string(b.ops[i].Args[0]), reason)
		}
	})
	for i, f := range b.failures {
		s.at.Failed = before + int64(i) + 1
		s.diverged(f.command, f.reason)
	}
	if s.at.Failed > next.Failed { // The stream may pause here, so do not wait for its next entry.
		_, err = s.commit(ctx, s.at, nil)
	}
	return err
}

// maxLoggedFailures is the number of failed commands that are reported in the server log.
const maxLoggedFailures = 20

// diverged reports in INFO and the server log that a replicated command failed, so the data may
// differ from the source's.
func (s *session) diverged(name, why string) {
	s.f.update(func(st *Status) { st.Error = fmt.Sprintf("the data differs: %.64q failed here: %.200s", name, why) })
	if s.at.Failed <= maxLoggedFailures {
		s.f.log.Error("a command that succeeded on the primary failed here: the data differs", "command", name, "reason", why, "so-far", s.at.Failed)
	}
}

// take waits for the next batch.
func (g *batcher) take() (*batch, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for g.pending == nil && g.err == nil {
		g.changed.Wait()
	}
	b := g.pending
	if b == nil {
		return nil, g.err
	}
	g.pending = nil
	g.changed.Broadcast()
	return b, nil
}

// end stops the batcher. After any pending batch, take returns the first error passed to end.
func (g *batcher) end(err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.err == nil {
		g.err = err
	}
	g.changed.Broadcast()
}

// add merges b into the pending batch, and blocks while that is full. It returns false after end.
func (g *batcher) add(b *batch) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	for g.pending != nil && g.pending.bytes >= entryBytes && g.err == nil {
		g.changed.Wait()
	}
	if g.err != nil {
		return false
	}
	if g.pending == nil {
		g.pending = b
		g.changed.Broadcast()
		return true
	}
	n := g.pending
	n.ops, n.bytes, n.offset, n.db = append(n.ops, b.ops...), n.bytes+b.bytes, b.offset, b.db
	n.edits, n.failures = append(n.edits, b.edits...), append(n.failures, b.failures...)
	n.publications, n.ackRequested = append(n.publications, b.publications...), n.ackRequested || b.ackRequested
	return true
}

// largestTransaction bounds what the other server may send between MULTI and EXEC: it goes into one entry.
const largestTransaction = 100 << 20

// parse reads commands from the spool and passes them to g in batches. start and db are the
// replication offset and the selected database at the first command.
func (s *session) parse(g *batcher, start int64, db int) error {
	in := bufio.NewReaderSize(s.spool, 64<<10)
	r := aof.NewReader(in)
	open := false
	b := &batch{db: db}
	for {
		args, err := r.Next()
		if err != nil {
			return streamError(err, s.spool)
		}
		switch name := strings.ToUpper(string(args[0][:min(len(args[0]), 16)])); {
		case name == "SELECT" && len(args) == 2:
			if b.db, err = strconv.Atoi(string(args[1])); err != nil || b.db < 0 || b.db >= s.f.o.Databases {
				return fmt.Errorf("the primary uses database %.20q, but this server has %d databases: raise the databases directive", args[1], s.f.o.Databases)
			}
		case name == "MULTI":
			open = true
		case name == "EXEC":
			open = false
		case name == "PING":
		case name == "REPLCONF":
			b.ackRequested = len(args) > 1 && strings.EqualFold(string(args[1]), "GETACK")
		case (name == "PUBLISH" || name == "SPUBLISH") && len(args) == 3:
			b.publications = append(b.publications, publication{name == "SPUBLISH", args[1], args[2]})
			b.bytes += len(args[1]) + len(args[2])
		default:
			b.add(args, s.f.o.Names)
		}
		if open {
			if b.bytes > largestTransaction {
				return fmt.Errorf("a transaction from the primary has more than %d bytes", largestTransaction)
			}
			continue
		}
		b.offset = start + r.Offset()
		// Include commands that are already buffered, to reduce synchronization with the committer.
		if in.Buffered() > 0 && b.bytes < entryBytes/8 && !b.ackRequested {
			continue
		}
		if !g.add(b) {
			return errEnded
		}
		b = &batch{db: b.db}
	}
}

// streamError returns the reason why parsing stopped. It prefers the connection's error, unless the
// stream was malformed.
func streamError(err error, w *spool) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err != nil && !errors.Is(err, aof.ErrFormat) {
		return w.err
	}
	return fmt.Errorf("cannot read the replication stream: %w", err)
}
