package follow

import (
	"net"
	"strconv"
	"time"

	"github.com/quorate/quorate/fsm"
)

// State is how far the connection with the other server has got, in Redis's words of ROLE.
type State string

// The states.
const (
	Connect    State = "connect"
	Connecting State = "connecting"
	Handshake  State = "handshake"
	Syncing    State = "sync"
	Connected  State = "connected"
)

// Status is what a person wants to know of the connection.
type Status struct {
	State  State
	LastIO time.Time // zero: nothing has come
	Down   time.Time // since when there is no connection; zero: there is one
	Error  string    // why the last one failed, "" if none has since
	Links  int64     // connections that have failed

	Total, Read int64 // bytes of the file; Total is -1 if the other server doesn't say it
	Keys        int64 // of the file, once it was read
	ReadOffset  int64 // of the stream: what has come
	FullSyncs   int64
}

// update changes the status.
func (f *Follower) update(change func(*Status)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change(&f.status)
}

// look notes when the group's place was last seen to change.
func (f *Follower) look(at *fsm.Following) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if at != nil && *at != f.place {
		f.place, f.moved = *at, time.Now()
	}
}

// quiet is after how long without a change of the place the connection of another node counts as broken: servers
// send something every ten seconds.
const quiet = 15 * time.Second

// Status returns the state of the connection. On a node that doesn't lead the group it is judged by what gets into
// the state.
func (f *Follower) Status() Status {
	g := f.o.Group()
	f.mu.Lock()
	defer f.mu.Unlock()
	s := f.status
	if g == nil || g.Serving() != 0 {
		return s
	}
	at := g.Startup.Following()
	s = Status{State: Connected, LastIO: f.moved}
	switch {
	case at == nil || time.Since(f.moved) > quiet:
		s.State, s.Down = Connect, f.moved
		s.Error = "only the primary node connects to that server: run INFO replication there to see the reason"
	case at.Loading() || at.ID == "":
		s.State, s.Down = Syncing, f.moved
	}
	if at != nil {
		s.ReadOffset = at.Offset
	}
	return s
}

func address(f *fsm.Following) string { return net.JoinHostPort(f.Host, strconv.Itoa(f.Port)) }
