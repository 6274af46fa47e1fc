package membership

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/node/internal/core"
)

// Meetings go on by themselves. redis-cli ends "create" half way if CLUSTER MEET fails, and leaves slots that nobody serves; on a busy
// machine two nodes may need a minute to become one cluster. So CLUSTER MEET is answered when the nodes have met, or when it is clear
// that they never will, and otherwise after a moment with OK, as Redis does at once. The node then tries again until it succeeds.
//
// A meeting is given up when nobody has answered for the time after which Redis gives up a handshake, cluster-node-timeout, or ten seconds
// if that is less, and after goesOn in any case. The log has the reason.
//
// A restart forgets a meeting, as Redis's nodes.conf doesn't name nodes in a handshake: whoever has asked for it sees that the nodes
// are still apart. The exception is a node that has sent its request to join. The others may have entered it with its slots, and count
// on it, so it remembers whom it joins (meet_again.go) and never gives that up.

const (
	answersMeet = 2 * time.Second // CLUSTER MEET is answered by then
	goesOn      = 10 * time.Minute
	mostMeet    = 128 // meetings at the same time
	remindsMeet = 5 * time.Second
)

// meetings are the addresses of nodes that this one was asked to meet and that aren't in its cluster yet.
type meetings struct {
	mu  sync.Mutex
	all []*meeting
}

// meeting is one of them.
type meeting struct {
	addr  string // of the other node's port for nodes
	began time.Time
	noted bool // the other cluster may have entered this node: it never gives up. Owned by the goroutine of the meeting

	callOff context.CancelFunc
	silent  chan struct{} // closed when nobody answers there at first
	once    sync.Once
	done    chan struct{} // closed at the end
	err     error         // why it has failed; to be read once done is closed
}

// errManyMeetings refuses to begin another meeting.
var errManyMeetings = fmt.Errorf("this node is already meeting %d other nodes: wait for those to finish", mostMeet)

var errCalledOff = errors.New("it was canceled")

// add adds a meeting, or returns the one that is under way with the same address.
func (s *meetings) add(m *meeting) (*meeting, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.IndexFunc(s.all, func(other *meeting) bool { return other.addr == m.addr }); i >= 0 {
		return s.all[i], nil
	}
	if len(s.all) >= mostMeet {
		return nil, errManyMeetings
	}
	s.all = append(s.all, m)
	return m, nil
}

func (s *meetings) remove(m *meeting) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = slices.DeleteFunc(s.all, func(other *meeting) bool { return other == m })
}

func (s *meetings) list() []*meeting {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.all)
}

// beginMeeting begins a meeting or returns the one that is under way with the same address.
func (j *Join) beginMeeting(addr string, noted bool) (*meeting, error) {
	m := &meeting{addr: addr, began: time.Now(), noted: noted, silent: make(chan struct{}), done: make(chan struct{})}
	ctx, cancel := j.n.StopContext()
	m.callOff = cancel
	if now, err := j.meetings.add(m); now != m {
		cancel()
		return now, err
	}
	// Owned by Node. Ends with the meeting, or when n.stop closes; Close waits. It reports through m.
	if !j.n.Spawn(func() { defer cancel(); j.attend(ctx, m) }) {
		cancel()
		j.meetings.remove(m)
		m.err = core.ErrStopping
		close(m.done)
		return nil, core.ErrStopping
	}
	return m, nil
}

// Met returns where the nodes are that this one was asked to meet and that aren't in its cluster yet, as host:port for other nodes.
func (j *Join) Met() (addrs []string) {
	for _, m := range j.meetings.list() {
		addrs = append(addrs, m.addr)
	}
	return addrs
}

// callOffMeetings ends all meetings: CLUSTER RESET has a node know no other.
func (j *Join) callOffMeetings() {
	for _, m := range j.meetings.list() {
		m.callOff()
		<-m.done
	}
}

// AwaitMet waits while this node is meeting others until it knows a node: who has asked it to meet that one counts on it.
func (j *Join) AwaitMet(ctx context.Context, id string) {
	core.Poll(ctx, func() bool { return j.n.Map().Nodes[id] != nil || j.Met() == nil || j.n.Stopping() })
}

// attend tries again until the nodes are in one cluster, or it is clear that they never will be.
func (j *Join) attend(ctx context.Context, m *meeting) {
	m.err = j.keepMeeting(ctx, m)
	j.meetings.remove(m)
	if m.err != nil || j.Met() == nil {
		j.ahead.forget()
	}
	switch {
	case j.n.Stopping():
	case m.err != nil:
		j.n.Log.Warn("cannot form one cluster with another node", "address", m.addr, "reason", m.err)
		if m.noted {
			_ = j.forgetMeeting() // else the next start asks again
		}
	default:
		j.n.Log.Info("the nodes have met", "address", m.addr, "took", time.Since(m.began).Round(time.Millisecond))
	}
	close(m.done)
}

func (j *Join) keepMeeting(ctx context.Context, m *meeting) error {
	answered, logged := m.began, m.began // when somebody has answered there last, and when the log last had a reason
	var refused time.Time                // since when it looks as if they can't become one; zero: it doesn't
	for {
		began := time.Now()
		err := j.meetNow(ctx, m.addr)
		now := time.Now()
		m.noted = m.noted || errors.Is(err, errUnclear)
		var never *permanentError
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return errCalledOff
		case errors.As(err, &never):
			if refused.IsZero() {
				refused = began
			}
			if never.sure || now.Sub(refused) >= meetSure {
				return err
			}
		case errors.Is(err, errNobodyThere):
			refused = time.Time{}
			m.once.Do(func() { close(m.silent) })
			if !m.noted && now.Sub(answered) > j.handshakeTimeout() {
				return err
			}
		default:
			answered, refused = now, time.Time{}
			if !m.noted && now.Sub(m.began) > goesOn {
				return err
			}
		}
		if now.Sub(logged) > remindsMeet {
			logged = now
			j.n.Log.Info("the nodes have not met yet", "address", m.addr, "reason", err)
		}
		if errors.Is(err, errNotYet) {
			j.n.Sleep(ctx, askJoining)
			continue
		}
		// Two nodes that join each other both wait, each for another while and for longer than an attempt takes: so one is first.
		j.n.Sleep(ctx, rand.N(max(meetAgain, min(2*now.Sub(began), longestPause))))
	}
}

// Pauses until a node tries again to meet another one, which is drawn from between nothing and these.
const (
	meetAgain    = 200 * time.Millisecond
	longestPause = 3 * time.Second
)

// handshakeTimeout is cluster-node-timeout, from which server/network derives NodeTimeout.
func (j *Join) handshakeTimeout() time.Duration { return 5 * j.n.Options.NodeTimeout }

// IsJoining reports whether this node is about to become a member of another cluster.
func (j *Join) IsJoining() bool { return j.joining.Load() }

// beginJoining notes that; the caller calls end when it is over.
func (j *Join) beginJoining() (end func()) {
	j.joining.Store(true)
	return func() { j.joining.Store(false) }
}
