package follow

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store"
)

// This file runs on a shard's primary while it acts as a Redis replica of an external server, the
// source (REPLICAOF). The source's command stream is buffered in a spool, and then committed
// through the Raft log. Each entry also records the replication position, so a new primary resumes
// without missing or repeating a command.

// session replicates the source server into the shard over one connection.
type session struct {
	f    *Follower
	g    *store.Group
	link *link
	at   fsm.Following // the shard's committed replication position

	committed atomic.Int64 // the offset to report in REPLCONF ACK
	spool     *spool
	fullSync  *atomic.Bool // a full synchronization is in progress: see leadershipGrace

	seriesDefaults func() (seriesDefaults, error) // Asks the server once, when they are first needed.
	sourceLevel    func() (rules.Level, error)    // Likewise.
	searchWarning  sync.Once
}

// run sends PSYNC, performs a full synchronization if the source requires one, and then commits the
// replication stream until an error occurs.
func (s *session) run(ctx context.Context, wg *sync.WaitGroup) error {
	next, full, err := s.link.psync(s.at)
	if err != nil {
		return err
	}
	var file *file
	if full {
		s.fullSync.Store(true)
		defer s.fullSync.Store(false)
		s.f.log.Info(fmt.Sprintf("Full resync from master: %s:%d", next.ID, next.Offset), "server", address(&s.at))
		if file, err = s.fetch(); err != nil {
			return err
		}
		defer file.remove()
	} else {
		s.committed.Store(next.Offset)
	}
	s.spool = newSpool(filepath.Join(s.f.o.Dir, "following.stream"))
	defer s.spool.close()
	s.f.update(func(st *Status) { st.ReadOffset = next.Offset })
	// Checking and loading the file can take long, and the source disconnects a replica that is
	// silent for repl-timeout or lets its output buffer overflow. So acknowledging and spooling
	// start now. The acknowledged offset is 0 until the load is committed, so that WAIT on the
	// source does not count this server.
	if err := s.ack(); err != nil {
		return err
	}
	// Both are owned by follow, which waits. They stop when the connection or the spool closes, or with ctx.
	wg.Go(func() { s.spool.end(s.pump()) })
	wg.Go(func() { s.acknowledge(ctx) })
	if full {
		if err = s.check(ctx, file); err == nil { // No data has changed yet.
			err = s.awaitLeadership(ctx)
		}
		if err == nil {
			err = s.load(ctx, file, next)
		}
		s.fullSync.Store(false)
		file.remove()
	} else if next.ID != s.at.ID {
		_, err = s.commit(ctx, next, nil)
	}
	if err != nil {
		return err
	}
	result := "Successful partial resynchronization with master."
	if full {
		result = "MASTER <-> REPLICA sync: Finished with success"
	}
	s.f.log.Info(result, "server", address(&s.at), "id", s.at.ID, "offset", s.at.Offset)
	s.f.update(func(st *Status) { st.State, st.Down, st.Error = Connected, time.Time{}, "" })
	return s.stream(ctx)
}

// pump copies the stream from the connection to the spool, and returns the error that ended it.
func (s *session) pump() error {
	b := make([]byte, 64<<10)
	for {
		n, err := s.link.read(b)
		if n > 0 {
			if _, werr := s.spool.Write(b[:n]); werr != nil {
				return werr
			}
			s.f.update(func(st *Status) {
				st.LastIO = time.Now()
				st.ReadOffset += int64(n)
			})
		}
		if errors.Is(err, io.EOF) {
			return errors.New("the server has closed the connection")
		}
		if err != nil {
			return err
		}
	}
}

// acknowledge sends the committed offset to the source once a second.
func (s *session) acknowledge(ctx context.Context) {
	for ctx.Err() == nil && s.ack() == nil {
		retry.Sleep(ctx, time.Second)
	}
}

func (s *session) ack() error {
	return s.link.write("REPLCONF", "ACK", strconv.FormatInt(s.committed.Load(), 10))
}

// confirm checks that this node is the primary and has applied all committed entries. During a full
// synchronization, it retries until ctx ends.
func (s *session) confirm(ctx context.Context) error {
	for {
		err := s.g.Confirm()
		if err == nil || ctx.Err() != nil || !s.fullSync.Load() {
			return err
		}
		retry.Sleep(ctx, pollEvery)
	}
}

const retryCommit = 20 * time.Millisecond

// commit proposes one entry that runs ops and advances the replication position to next. It retries
// while this node is the primary, which is safe because the entry applies only at the position
// s.at. It returns the replies, or nil if the entry was applied but they were lost.
func (s *session) commit(ctx context.Context, next fsm.Following, ops []fsm.Op) ([]byte, error) {
	refused, earlier := false, "" // earlier is the status error that a refusal has overwritten.
	for {
		reply := &resp.Writer{Proto: 2}
		err := s.g.Propose(&fsm.Unit{Ops: []fsm.Op{fsm.Streamed(&s.at, &next, ops)}, Reply: reply})
		replies := reply.Buf
		switch {
		case err == nil && len(replies) > 0 && replies[0] == '*':
		case err == nil, errors.Is(err, store.ErrUncertain), errors.Is(err, store.ErrNotLeader) && s.fullSync.Load():
			if cerr := s.confirm(ctx); cerr != nil {
				return nil, cerr
			}
			now := s.g.Startup.Following()
			if !sameSource(now, &s.at) {
				return nil, errEnded
			}
			if now.Step != s.at.Step+1 || now.Offset != next.Offset || now.Loaded != next.Loaded {
				if err == nil || now.Step != s.at.Step {
					return nil, fmt.Errorf("the Raft log did not accept the replicated commands: %.100q", replies)
				}
				continue
			}
			// Another primary may have started its own load with an identical position, so this
			// entry may not be ours. Later positions are unambiguous.
			if next.Loaded == 0 {
				return nil, errEnded
			}
			replies = nil // The entry was applied, but its replies are lost.
		case errors.Is(err, store.ErrOverloaded), errors.Is(err, store.ErrNoSpace):
			if s.g.Serving() == 0 {
				return nil, err
			}
			text := err.Error()
			s.f.update(func(st *Status) {
				if !refused {
					refused, earlier = true, st.Error
				}
				st.Error = text
			})
			if !retry.Sleep(ctx, retryCommit) {
				return nil, errEnded
			}
			continue
		default:
			return nil, err
		}
		if refused {
			s.f.update(func(st *Status) { st.Error = earlier })
		}
		next.Host, next.Port, next.Step = s.at.Host, s.at.Port, s.at.Step+1
		s.at = next
		if !next.Loading() {
			s.committed.Store(next.Offset)
		}
		return replies, nil
	}
}
