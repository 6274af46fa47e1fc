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

// session is one connection that follows.
type session struct {
	f    *Follower
	g    *store.Group
	link *link
	at   fsm.Following // the group's place

	committed atomic.Int64 // the same place's offset, for REPLCONF ACK
	wait      *spool
	whole     *atomic.Bool // the whole state comes: see longestAway

	seriesDefaults func() (seriesDefaults, error) // Asks the server once, when they are first needed.
	sourceLevel    func() (rules.Level, error)    // Likewise.
	searchWarning  sync.Once
}

// run asks for the stream and puts it into the log until something fails.
func (s *session) run(ctx context.Context, wg *sync.WaitGroup) error {
	next, full, err := s.link.psync(s.at)
	if err != nil {
		return err
	}
	var file *file
	if full {
		s.whole.Store(true)
		defer s.whole.Store(false)
		s.f.log.Info(fmt.Sprintf("Full resync from master: %s:%d", next.ID, next.Offset), "server", address(&s.at))
		if file, err = s.fetch(); err != nil {
			return err
		}
		defer file.remove()
	} else {
		s.committed.Store(next.Offset)
	}
	s.wait = newSpool(filepath.Join(s.f.o.Dir, "following.stream"))
	defer s.wait.close()
	s.f.update(func(st *Status) { st.ReadOffset = next.Offset })
	// The other server closes the connection if it hears nothing for its repl-timeout, or if too much of its stream waits there. To
	// read the file may take longer. Until its keys are in the log 0 is acknowledged, so that WAIT there doesn't count this server.
	if err := s.ack(); err != nil {
		return err
	}
	// Both are owned by follow, which waits. They stop when the connection or the spool closes, or with ctx.
	wg.Go(func() { s.wait.end(s.pump()) })
	wg.Go(func() { s.acknowledge(ctx) })
	if full {
		if err = s.check(ctx, file); err == nil { // nothing has changed before
			err = s.lead(ctx)
		}
		if err == nil {
			err = s.load(ctx, file, next)
		}
		s.whole.Store(false)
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

// pump takes from the connection whatever comes. It returns why it ended.
func (s *session) pump() error {
	b := make([]byte, 64<<10)
	for {
		n, err := s.link.read(b)
		if n > 0 {
			if _, werr := s.wait.Write(b[:n]); werr != nil {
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

// acknowledge reports to the other server each second what is in the log of a majority here.
func (s *session) acknowledge(ctx context.Context) {
	for ctx.Err() == nil && s.ack() == nil {
		retry.Sleep(ctx, time.Second)
	}
}

func (s *session) ack() error {
	return s.link.write("REPLCONF", "ACK", strconv.FormatInt(s.committed.Load(), 10))
}

// confirm makes sure that this node leads, with all that was committed. While the whole state comes it waits for that.
func (s *session) confirm(ctx context.Context) error {
	for {
		err := s.g.Confirm()
		if err == nil || ctx.Err() != nil || !s.whole.Load() {
			return err
		}
		retry.Sleep(ctx, lookEvery)
	}
}

const retryCommit = 20 * time.Millisecond

// commit takes the state to the next place by commands, and returns their replies. As long as this node leads it tries
// again: the entry has its effect once at the most.
func (s *session) commit(ctx context.Context, next fsm.Following, ops []fsm.Op) ([]byte, error) {
	for {
		reply := &resp.Writer{Proto: 2}
		err := s.g.Propose(&fsm.Unit{Ops: []fsm.Op{fsm.Streamed(&s.at, &next, ops)}, Reply: reply})
		replies := reply.Buf
		switch {
		case err == nil && len(replies) > 0 && replies[0] == '*':
		case err == nil, errors.Is(err, store.ErrUncertain), errors.Is(err, store.ErrNotLeader) && s.whole.Load():
			if cerr := s.confirm(ctx); cerr != nil {
				return nil, cerr
			}
			now := s.g.Startup.Following()
			if !same(now, &s.at) {
				return nil, errEnded
			}
			if now.Step != s.at.Step+1 || now.Offset != next.Offset || now.Loaded != next.Loaded {
				if err == nil || now.Step != s.at.Step {
					return nil, fmt.Errorf("the Raft log did not accept the replicated commands: %.100q", replies)
				}
				continue
			}
			if next.Loaded == 0 { // another node may have begun to load in the same words; later places show whose they are
				return nil, errEnded
			}
			replies = nil // it was executed, and nobody knows what it said
		case errors.Is(err, store.ErrOverloaded), errors.Is(err, store.ErrNoSpace):
			if s.g.Serving() == 0 {
				return nil, err
			}
			text := err.Error()
			s.f.update(func(st *Status) { st.Error = text })
			time.Sleep(retryCommit)
			continue
		default:
			return nil, err
		}
		next.Host, next.Port, next.Step = s.at.Host, s.at.Port, s.at.Step+1
		s.at = next
		if !next.Loading() {
			s.committed.Store(next.Offset)
		}
		return replies, nil
	}
}
