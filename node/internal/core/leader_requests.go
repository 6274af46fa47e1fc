package core

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/nodeerr"
	"github.com/quorate/quorate/store"
)

// Requests to a group's leader are routed to whichever node leads. They can be delivered twice, so
// their handlers must be idempotent.

type service = func(ctx context.Context, from string, req []byte) ([]byte, error)

// LedGroup returns the local replica of a shard, or an error if this node does not lead it.
func (l *Leaders) LedGroup(group uint32) (*store.Group, error) {
	if g := l.n.Groups()[group]; g != nil && g.Serving() != 0 {
		return g, nil
	}
	return nil, fmt.Errorf("%w %d", nodeerr.ErrNotGroupLeader, group)
}

// CallLeader sends a JSON request to the leader of a group, which may be this node. answer may be
// nil.
func (l *Leaders) CallLeader(ctx context.Context, group uint32, svc byte, req, answer any) error {
	body, err := json.Marshal(req)
	if err != nil {
		return err
	}
	b, err := l.SendToLeader(ctx, group, svc, body)
	if err != nil || answer == nil || len(b) == 0 {
		return err
	}
	return json.Unmarshal(b, answer)
}

// CallWithRetry is like CallLeader for a request without a response, but retries across elections
// until ctx ends.
func (l *Leaders) CallWithRetry(ctx context.Context, group uint32, svc byte, req any) error {
	for {
		err := l.CallLeader(ctx, group, svc, req, nil)
		if err == nil || !replaced(err) && !errors.Is(err, nodeerr.ErrNoGroupLeader) && !MatchesAny(err, NoLeaderErrors...) && !MatchesAny(err, UncertainErrors...) {
			return err
		}
		if l.n.Sleep(ctx, attemptAgain); ctx.Err() != nil || l.n.Stopping() {
			return err
		}
	}
}

// SendToLeader sends a raw request to the leader of a group and returns the response. It retries
// during an election, so the request may be delivered twice.
func (l *Leaders) SendToLeader(ctx context.Context, group uint32, svc byte, body []byte) (answer []byte, err error) {
	for deadline := time.Now().Add(RedirectWait); ; {
		m := l.n.Map()
		id, _ := l.Primary(m, group)
		switch node := m.Nodes[id]; {
		case id == l.n.ID():
			answer, err = l.services[svc](ctx, id, body)
		case node != nil:
			answer, err = l.n.Mux.Call(ctx, id, node.PeerAddr(), svc, body)
		default:
			err = fmt.Errorf("group %d %w", group, nodeerr.ErrNoGroupLeader)
		}
		if err == nil || ctx.Err() != nil || (id == l.n.ID() || id != "" && l.n.Mux.Up(id)) && !replaced(err) {
			return answer, err
		}
		if time.Now().After(deadline) {
			return nil, err
		}
		if !l.n.Sleep(ctx, resendPause(len(body))) {
			if l.n.Stopping() {
				return nil, errors.New("the node is stopping")
			}
			return nil, errors.Join(ctx.Err(), err)
		}
	}
}

// resendPause grows with the size of a request, so that retries do not saturate the network that the
// election needs.
func resendPause(bytes int) time.Duration {
	const bytesPerPoll, maxPolls = 16 << 10, 100
	return LeaderPoll * time.Duration(min(1+bytes/bytesPerPoll, maxPolls))
}

// replaced reports whether a local or remote error means that the group's leader has changed or is
// changing.
func replaced(err error) bool {
	return MatchesAny(err, nodeerr.ErrNotGroupLeader, store.ErrNotLeader, store.ErrUncertain)
}

// AddService sets the handler for requests to a leader, both local and remote. It must be called
// before the first request and before RegisterServices.
func (l *Leaders) AddService(svc byte, serve service) { l.services[svc] = serve }
