package follow

import (
	"net"
	"strconv"
	"time"

	"github.com/quorate/quorate/fsm"
)

// State is the state of the replication link, as Redis names it in the reply to ROLE.
type State string

// The states.
const (
	Connect    State = "connect"
	Connecting State = "connecting"
	Handshake  State = "handshake"
	Syncing    State = "sync"
	Connected  State = "connected"
)

// Status describes the replication link to the source server, for INFO and ROLE.
type Status struct {
	State  State
	LastIO time.Time // zero if nothing has been received
	Down   time.Time // when the link went down; zero while it is up
	Error  string    // the last connection, commit or command failure; cleared on reconnection
	Links  int64     // number of failed connections

	Foreign bool // the source has answered, and can only be replicated with the Redis protocol

	Total, Read int64 // bytes of the RDB file; Total is -1 if the source does not announce it
	Keys        int64 // keys in the RDB file, once it has been checked
	ReadOffset  int64 // the stream offset received so far
	FullSyncs   int64
}

// update calls change with the status locked.
func (f *Follower) update(change func(*Status)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change(&f.status)
}

// notePosition records when the shard's replication position was last seen to change.
func (f *Follower) notePosition(at *fsm.Following) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if at != nil && *at != f.position {
		f.position, f.moved = *at, time.Now()
	}
}

// stallTimeout is how long the position may stand still before other nodes report the primary's
// link as down. By default, a source sends a PING every ten seconds.
const stallTimeout = 15 * time.Second

// Status returns the state of the link. Only the shard's primary has a connection, so other nodes
// infer the state from changes in the replicated position.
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
	case at == nil || time.Since(f.moved) > stallTimeout:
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
