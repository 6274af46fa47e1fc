package core

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/quorate/quorate/store"
)

// Questions to the leader of a group, wherever it is. Each may come twice.

type service = func(ctx context.Context, from string, req []byte) ([]byte, error)

// NotLeaderPrefix is how the answer of a node begins that doesn't lead a group any more.
const NotLeaderPrefix = "this node doesn't lead group"

// LedGroup returns a group that this node leads.
func (l *Leaders) LedGroup(group uint32) (*store.Group, error) {
	if g := l.n.Groups()[group]; g != nil && g.Serving() != 0 {
		return g, nil
	}
	return nil, fmt.Errorf("%s %d", NotLeaderPrefix, group)
}

// CallLeader asks the leader of a group, which may be this node. answer may be nil.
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

// CallWithRetry is askLeader for a request without an answer that waits for an election until ctx ends.
func (l *Leaders) CallWithRetry(ctx context.Context, group uint32, svc byte, req any) error {
	for {
		err := l.CallLeader(ctx, group, svc, req, nil)
		if err == nil || !replaced(err) && !strings.Contains(err.Error(), "has no leader") && !MatchesAny(err, NoLeaderErrors...) && !MatchesAny(err, UncertainErrors...) {
			return err
		}
		if l.n.Sleep(ctx, attemptAgain); ctx.Err() != nil || l.n.Stopping() {
			return err
		}
	}
}

// SendToLeader sends a request to the leader of a group and returns the answer. An election is waited for: all of these requests may
// come twice.
func (l *Leaders) SendToLeader(ctx context.Context, group uint32, svc byte, body []byte) (answer []byte, err error) {
	for deadline := time.Now().Add(RedirectWait); ; {
		id := ""
		m := l.n.Map()
		if mg := m.Groups[group]; mg != nil {
			id = mg.Leader
		}
		if r := l.n.Replica(group); r != nil {
			if now, _ := r.Leader(); now != "" {
				id = now
			}
		}
		switch node := m.Nodes[id]; {
		case id == l.n.ID():
			answer, err = l.services[svc](ctx, id, body)
		case node != nil:
			answer, err = l.n.Mux.Call(ctx, id, node.PeerAddr(), svc, body)
		default:
			err = fmt.Errorf("group %d has no leader", group)
		}
		if err == nil || ctx.Err() != nil || (id == l.n.ID() || id != "" && l.n.Mux.Up(id)) && !replaced(err) {
			return answer, err
		}
		if time.Now().After(deadline) {
			return nil, err
		}
		if !l.n.Sleep(ctx, LeaderPoll) {
			if l.n.Stopping() {
				return nil, errors.New("the node is stopping")
			}
			return nil, errors.Join(ctx.Err(), err)
		}
	}
}

// replaced reports whether an error, perhaps of another node, says that a group has another leader now, or soon.
func replaced(err error) bool {
	text := err.Error()
	return strings.Contains(text, NotLeaderPrefix) || strings.Contains(text, store.ErrNotLeader.Error()) || strings.Contains(text, store.ErrUncertain.Error())
}

// AddService sets the handler for requests to a leader, both local and remote. It must be called
// before the first request and before RegisterServices.
func (l *Leaders) AddService(svc byte, serve service) { l.services[svc] = serve }
