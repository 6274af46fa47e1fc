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

// A meeting is the work that CLUSTER MEET starts: bringing this node and a target node into one
// cluster.
//
// Meetings are retried in the background. If CLUSTER MEET fails, redis-cli aborts "create" halfway
// and leaves slots unserved, and on a busy machine a meeting can take a minute. The command
// therefore replies with the outcome if that is known quickly. Otherwise it replies OK, as Redis
// always does, and the node keeps trying.
//
// A meeting is abandoned if the target is silent for cluster-node-timeout, as in Redis, but not
// before ten seconds have passed. If the target responds, the limit is goesOn. The reason is
// logged.
//
// A restart forgets a meeting, just as Redis's nodes.conf omits nodes in a handshake, and the
// operator sees that the nodes are still separate. The exception is a node that has sent its join
// request. The cluster may already depend on it and its slots, so it persists the join (see
// meet_resume.go) and retries without a time limit, until it is refused or reset.

const (
	answersMeet = 2 * time.Second // Longest delay of the reply to CLUSTER MEET.
	goesOn      = 10 * time.Minute
	mostMeet    = 128 // Maximum number of concurrent meetings.
	remindsMeet = 5 * time.Second
)

// meetings is the set of meetings in progress.
type meetings struct {
	mu  sync.Mutex
	all []*meeting
}

// meeting is one CLUSTER MEET in progress.
type meeting struct {
	addr  string // The target's peer address.
	began time.Time
	// The target may have added this node, so the meeting never times out. Owned by its goroutine.
	noted bool

	callOff context.CancelFunc
	silent  chan struct{} // Closed when the target first fails to respond, so that MEET replies.
	once    sync.Once
	done    chan struct{} // Closed when the meeting ends.
	err     error         // Valid once done is closed.
}

// errManyMeetings rejects a meeting beyond the limit.
var errManyMeetings = fmt.Errorf("this node is already meeting %d other nodes: wait for those to finish", mostMeet)

var errCalledOff = errors.New("it was canceled")

// add registers a meeting, or returns the existing one for the same address.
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

// beginMeeting starts a meeting, or returns the existing one for the same address.
func (j *Join) beginMeeting(addr string, noted bool) (*meeting, error) {
	m := &meeting{addr: addr, began: time.Now(), noted: noted, silent: make(chan struct{}), done: make(chan struct{})}
	ctx, cancel := j.n.StopContext()
	m.callOff = cancel
	if now, err := j.meetings.add(m); now != m {
		cancel()
		return now, err
	}
	// The goroutine reports through m, and exits when the meeting ends or the node stops.
	if !j.n.Spawn(func() { defer cancel(); j.attend(ctx, m) }) {
		cancel()
		j.meetings.remove(m)
		m.err = core.ErrStopping
		close(m.done)
		return nil, core.ErrStopping
	}
	return m, nil
}

// Met returns the peer addresses of the meetings in progress.
func (j *Join) Met() (addrs []string) {
	for _, m := range j.meetings.list() {
		addrs = append(addrs, m.addr)
	}
	return addrs
}

// callOffMeetings cancels all meetings, because a node must know no others after CLUSTER RESET.
func (j *Join) callOffMeetings() {
	for _, m := range j.meetings.list() {
		m.callOff()
		<-m.done
	}
}

// AwaitMet waits until the slot map lists a node or no meeting is in progress. A client that has
// sent CLUSTER MEET expects the node to be known.
func (j *Join) AwaitMet(ctx context.Context, id string) {
	core.Poll(ctx, func() bool { return j.n.Map().Nodes[id] != nil || j.Met() == nil || j.n.Stopping() })
}

// attend runs a meeting until it succeeds or fails permanently.
func (j *Join) attend(ctx context.Context, m *meeting) {
	m.err = j.keepMeeting(ctx, m)
	j.meetings.remove(m)
	// To merge two clusters, this node sends its other members ahead, and follows once they have
	// left. Stop waiting for them.
	if m.err != nil || j.Met() == nil {
		j.ahead.forget()
	}
	switch {
	case j.n.Stopping():
	case m.err != nil:
		j.n.Log.Warn("cannot form one cluster with another node", "address", m.addr, "reason", m.err)
		if m.noted {
			_ = j.forgetMeeting() // If this fails, the next start retries the join.
		}
	default:
		j.n.Log.Info("the nodes have met", "address", m.addr, "took", time.Since(m.began).Round(time.Millisecond))
	}
	close(m.done)
}

// keepMeeting repeats the attempt to meet the target until it succeeds, is canceled, times out or
// is refused. A refusal (permanentError) is final at once if it is marked as sure. Any other may
// have a transient cause, and is final only if refusals continue for meetSure.
func (j *Join) keepMeeting(ctx context.Context, m *meeting) error {
	answered, logged := m.began, m.began // Times of the last response and the last log line.
	var refused time.Time                // Start of the current series of refusals, or zero.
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
			first := refused.IsZero()
			if first {
				refused = began
			}
			if never.sure || !first && now.Sub(refused) >= meetSure {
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
		if errors.Is(err, errNotYet) { // The meeting is under way, so poll without a long delay.
			j.n.Sleep(ctx, askJoining)
			continue
		}
		// Two nodes may be joining each other. A random delay that can exceed one attempt lets one
		// go first.
		j.n.Sleep(ctx, rand.N(max(meetAgain, min(2*now.Sub(began), longestPause))))
	}
}

// The delay between attempts is random, with an upper bound between these values.
const (
	meetAgain    = 200 * time.Millisecond
	longestPause = 3 * time.Second
)

// handshakeTimeout returns cluster-node-timeout, but at least ten seconds. Package server/network
// sets NodeTimeout to a fifth of that.
func (j *Join) handshakeTimeout() time.Duration { return 5 * j.n.Options.NodeTimeout }

// IsJoining reports whether this node is joining another cluster.
func (j *Join) IsJoining() bool { return j.joining.Load() }

// beginJoining marks a join as in progress until end is called.
func (j *Join) beginJoining() (end func()) {
	j.joining.Store(true)
	return func() { j.joining.Store(false) }
}
