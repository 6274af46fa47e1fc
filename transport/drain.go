package transport

import (
	"cmp"
	"errors"
	"os"
	"time"

	"github.com/quorate/quorate/internal/nonblock"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/store"
)

// When the server closes, each client gets the replies to all of its commands that have taken effect.
// A session therefore ends in these steps:
//
//  1. It withdraws its blocked command. If that has been served meanwhile, it sends the reply.
//  2. It runs the commands that have arrived, and waits for the rest of an incomplete command or
//     pipeline (pipeline.go).
//  3. It closes the sending side of its connection, and discards input until the client has had time to
//     read the replies. A closed socket answers input with a reset, which discards its unsent replies,
//     and makes some libraries discard the unread ones.
//
// A client that keeps sending can prolong the second step until the cutoff. The session then takes only
// its backlog of input. If that takes too long to run, it refuses the rest as in an outage (outage.go),
// because a library repeats the whole pipeline if replies are missing. A client that does not read can
// prolong any step until the context of Server.Close ends.

const (
	// cutoffAfter is how long a closing session waits for input, and refuseAfter how long it runs commands.
	cutoffAfter = 2 * time.Second
	refuseAfter = retry.ShutdownTime

	// lingerQuiet is how long a client must send nothing before its half-closed connection is closed.
	// Idle clients do not notice that the server has closed its side.
	lingerQuiet = 20 * time.Millisecond
	// lingerUnread is how long a client may take to read its last reply, once that has arrived, and to close.
	// It delays a stop, because the connections in a pool stay open.
	lingerUnread = time.Second
	// lingerLimit ends the third step if the server continues; see Retire.
	lingerLimit = 5 * time.Second
)

// stopsInDoubt reports whether a wait has ended with err because the server stops during an outage. A closed
// connection tells the client as much as -UNCERTAIN, on which an idle worker would exit.
func (s *Session) stopsInDoubt(err error) bool {
	return errors.Is(err, store.ErrUncertain) && s.srv.closing.Load()
}

// closes reports whether the session is in these steps, because of Server.Close or Retire.
func (s *Session) closes() bool { return s.srv.closing.Load() || s.retired.Load() }

// limitDrain enforces the limits of a closing session, and reports whether the cutoff has passed.
func (s *Session) limitDrain() bool {
	if s.closesAt.IsZero() {
		s.closesAt = *cmp.Or(s.srv.closedAt.Load(), new(time.Now()))
	}
	lasted := time.Since(s.closesAt)
	if p := &s.pipeline; lasted >= refuseAfter && !p.refusing() {
		p.refuse(s.in.received, errShuttingDown)
	}
	s.in.cutOff = lasted >= cutoffAfter
	return s.in.cutOff
}

// linger implements the third step. It returns at once if the connection is closed.
func (s *Session) linger() {
	socket := socketOf(s.conn)
	half, ok := socket.(interface{ CloseWrite() error })
	if !ok {
		return
	}
	arrived, inTransit := s.used, nonblock.Unsent(socket) // Later, the end of the stream counts as unsent too.
	if secure, ok := s.conn.(*tlsConn); ok {
		_ = secure.CloseWrite() // It sends close_notify. If that fails, so does the next call or the read.
	}
	if half.CloseWrite() != nil {
		return
	}
	discarded := make([]byte, 1<<10)
	for limit := time.Now().Add(lingerLimit); time.Now().Before(limit); {
		if inTransit {
			arrived, inTransit = time.Now(), nonblock.Unsent(socket)
		}
		quiet := time.Now().Add(lingerQuiet)
		_ = socket.SetReadDeadline(quiet) // It fails only if the socket is closed, as does the read.
		switch _, err := socket.Read(discarded); {
		case err == nil:
		case !errors.Is(err, os.ErrDeadlineExceeded):
			return
		case inTransit, time.Since(arrived) < lingerUnread:
		case !time.Now().Before(quiet) && !nonblock.Unsent(socket): // It may also have been interrupted.
			return
		}
	}
}
