package transport

import (
	"errors"
	"os"
	"time"

	"github.com/quorate/quorate/internal/nonblock"
	"github.com/quorate/quorate/store"
)

// When the server closes, each client gets the replies to all of its commands that have taken effect.
// A session therefore ends in these steps:
//
//  1. It withdraws its blocked command. If that has been served meanwhile, it sends the reply.
//  2. It runs the commands that have arrived, and waits for the rest of an incomplete command or
//     pipeline (pipeline.go).
//  3. It closes the sending side of its connection, and discards input until the replies have arrived.
//     A socket that is closed with unread input sends a reset, which discards its unsent replies.
//
// A client that keeps sending can prolong the second step until the cutoff, and one that does not read
// can prolong any step until the context of Server.Close ends.

const (
	// cutoffAfter is how long after the start of Server.Close sessions may begin further commands.
	cutoffAfter = 2 * time.Second

	// lingerQuiet is how long a client must send nothing before its half-closed connection is closed.
	// Idle clients do not notice that the server has closed its side.
	lingerQuiet = 20 * time.Millisecond
	// lingerLimit ends the third step if the server continues; see Retire.
	lingerLimit = 5 * time.Second
)

// stopsInDoubt reports whether a wait has ended with err because the server stops during an outage. A closed
// connection tells the client as much as -UNCERTAIN, on which an idle worker would exit.
func (s *Session) stopsInDoubt(err error) bool {
	return errors.Is(err, store.ErrUncertain) && s.srv.closing.Load()
}

// cutOff ends each session after its running command.
func (s *Server) cutOff() {
	s.cutoff.Store(true)
	for _, c := range s.sessions.all() {
		c.interrupt()
	}
}

// linger implements the third step. It returns at once if the connection is closed.
func (s *Session) linger() {
	socket := socketOf(s.conn)
	half, ok := socket.(interface{ CloseWrite() error })
	if !ok {
		return
	}
	if secure, ok := s.conn.(*tlsConn); ok {
		_ = secure.CloseWrite() // It sends close_notify. If that fails, so does the next call or the read.
	}
	if half.CloseWrite() != nil {
		return
	}
	discarded := make([]byte, 1<<10)
	for limit := time.Now().Add(lingerLimit); time.Now().Before(limit); {
		quiet := time.Now().Add(lingerQuiet)
		_ = socket.SetReadDeadline(quiet) // It fails only if the socket is closed, as does the read.
		switch _, err := socket.Read(discarded); {
		case err == nil:
		case !errors.Is(err, os.ErrDeadlineExceeded):
			return
		case !time.Now().Before(quiet) && !nonblock.Unsent(socket): // It may also have been interrupted.
			return
		}
	}
}
