package regions

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/rules"
)

// This file implements CHANGES HEAD in a secondary region. The command returns the ID up to which a
// change capture's stream covers all acknowledged writes. A client then scans the keys, and reads
// the stream from that ID. Only the primary region ("home") records changes, so it supplies the ID.
// It adds a token that identifies its writes so far, and this region waits for those writes.
// Otherwise, the scan could miss a change from before the ID.

const errHeadBehind = "TRYAGAIN This region has not yet received all changes up to the head: retry, or check REGIONS"

type headRequest struct {
	DB   int    `json:"db"`
	Name []byte `json:"name"`
}

// headAnswer has either an error reply, or an ID with a token that was taken after it.
type headAnswer struct {
	Error string `json:"error,omitempty"`
	ID    string `json:"id,omitempty"`
	Token string `json:"token,omitempty"`
}

// ForwardHead runs CHANGES HEAD in the primary region. It returns once all shards of this region
// have caught up, because the client may scan the keys next. The text of an error is the reply.
func (r *Regions) ForwardHead(ctx context.Context, db int, name []byte) (string, error) {
	began := time.Now()
	for b := backoff(2*time.Millisecond, pollNormal); ; {
		id, err := r.tryHead(ctx, &headRequest{db, name})
		if !errors.Is(err, errNotPrimary) {
			return id, err
		}
		if time.Since(began) > clientWaitTimeout || !b.Sleep(ctx) {
			return "", notRun(errPrimaryNotReady)
		}
		_, _ = r.membership.fresh() // After an error, the next attempt uses the known state.
	}
}

// tryHead returns errNotPrimary during a switchover.
func (r *Regions) tryHead(ctx context.Context, request *headRequest) (string, error) {
	s := r.membership.now()
	// Ready means that the primary region has caught up and accepts writes, and Out that this
	// region was removed from the membership.
	if !s.hasRegions() || !s.Ready && !s.Out {
		return "", errNotPrimary
	}
	a, err := r.askHead(ctx, s, request)
	if err != nil {
		return "", err
	}
	if a.Error != "" {
		return "", errors.New(a.Error)
	}
	if t, err := parseToken(s, []byte(a.Token)); err == nil {
		if arrived, _ := r.await(ctx, t, clientWaitTimeout); arrived {
			return a.ID, nil
		}
	}
	return "", notRun(errHeadBehind)
}

// askHead gets the ID and the token from the primary region. That may be this region by now, after
// a switchover.
func (r *Regions) askHead(ctx context.Context, s *state, request *headRequest) (*headAnswer, error) {
	switch primary := r.heartbeats.of(s.Home); {
	case s.Home == s.ID && !s.Out:
		return r.serveHead(request)
	case !primary.heard.IsZero() && !primary.level.Has(rules.ForwardedHead):
		return nil, notRun(fsm.ErrCaptureSecondary)
	}
	l, err := r.sessions.forwarder.connect(ctx, s, s.Home)
	if err != nil {
		return nil, err
	}
	defer r.links.give(l)
	encoded, _ := json.Marshal(request) // It cannot fail for this type.
	encoded, err = l.call(ctx, callHead, encoded)
	if _, refused := errors.AsType[refusal](err); refused {
		return nil, errNotPrimary
	}
	var a headAnswer
	if err != nil || json.Unmarshal(encoded, &a) != nil {
		return nil, notRun(errPrimaryUnreachable)
	}
	return &a, nil
}

// serveHead implements callHead. Its only error is errNotPrimary, after which the caller retries.
func (r *Regions) serveHead(request *headRequest) (*headAnswer, error) {
	s, _, err := r.requirePrimary(func(*state) bool { return true })
	if err != nil || r.opt.CaptureHead == nil {
		return nil, errNotPrimary
	}
	id, secondary, err := r.opt.CaptureHead(r.ctx, request.DB, string(request.Name))
	if secondary {
		return nil, errNotPrimary
	}
	if err != nil {
		return &headAnswer{Error: err.Error()}, nil
	}
	t, err := r.token(r.ctx, s)
	if err != nil {
		return nil, errNotPrimary
	}
	return &headAnswer{ID: id, Token: t.text(s)}, nil
}
