package regions

import (
	"crypto/hmac"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/regions/roster"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/transport"
)

// This file answers other regions, the separate servers that replicate this database. They connect
// to the client port. With REGIONS LINK, both sides prove that they know quorate-region-secret.
// REGIONS CALL then carries all requests, such as heartbeats, forwarded commands, and polls for
// deltas ("pieces"), which are the replicated writes.

// The kinds of REGIONS CALL, each with its request and answer. Some need an explanation:
//
//   - callAsk queries the shard of a slot, for example to poll it for deltas.
//   - callRun and callWatch carry the commands and the WATCH of a client of the other region.
//   - callAwait tells whether writes have been replicated to this region. A token identifies all
//     writes that a region had executed at some point (tokens.go).
//   - callCheck is a health check of this node. The padding exceeds one packet, so that a network
//     path which loses only large packets fails the check too (node_checks.go).
//   - callHead runs CHANGES HEAD, which returns the current position in the stream of a change
//     capture. Only the primary region records changes, so the others ask it (capture_head.go).
const (
	callAsk       = "ask"     // u16 slot, pieces.Question -> pieces.Answer
	callHeartbeat = "greet"   // heartbeat as JSON -> the same
	callJoin      = "join"    // joinRequest as JSON -> joinAnswer as JSON
	callRun       = "run"     // a batch -> see forward_serve.go
	callWatch     = "watch"   // likewise
	callUnwatch   = "unwatch" // nothing -> nothing
	callPublish   = "publish" // messages -> nothing
	callAwait     = "await"   // a token -> one byte if the region has its writes, else nothing
	callCheck     = "check"   // padding -> padding if the node can serve, else nothing
	callHead      = "head"    // headRequest as JSON -> headAnswer as JSON
)

// inboundLink is the state of a session that has sent REGIONS LINK. It may not be authenticated
// yet.
type inboundLink struct {
	challenge
	secret string // The secret with which it has authenticated, or "".

	watch   *fsm.Watch // The WATCH state of the remote client that uses the link, or nil.
	watched transport.Group
}

// Close implements io.Closer.
func (g *inboundLink) Close() error {
	if g.watch != nil {
		g.watched.Unwatch(g.watch)
		g.watch, g.watched = nil, nil
	}
	return nil
}

const errNotProven = "NOAUTH regions must authenticate with quorate-region-secret, and its value must be the same in both regions"

// serveLink implements REGIONS LINK version nonce-or-proof, which the other region sends twice. The
// first call exchanges nonces. The second has the caller's proof, an HMAC of both nonces and the
// TLS session, if any, under the secret. If it is correct, this region replies with its own proof
// and its ID, which is 0 if it has none yet.
func (r *Regions) serveLink(s *transport.Session, args [][]byte) {
	secret := r.opt.Config.Current().Region.Secret
	g, begun := s.Guest().(*inboundLink)
	switch {
	case string(args[2]) != linkVersion:
		s.Error("ERR the other region runs an incompatible release")
	case !begun && len(args[3]) == nonceBytes:
		g = &inboundLink{challenge: challenge{dialerNonce: append([]byte(nil), args[3]...), listenerNonce: newNonce()}}
		if err := g.bind(s.Secured()); err != nil {
			s.Error("ERR regions need TLS 1.3")
			return
		}
		s.SetGuest(g, false)
		s.Bulk(g.listenerNonce)
	case !begun || secret == "" || !hmac.Equal(args[3], g.proof(secret, "caller")):
		s.Error(errNotProven)
		s.End()
	default:
		g.secret = secret
		s.SetGuest(g, true)
		id := stamp.Life(0)
		if now := r.membership.now(); now.hasRegions() {
			id = now.ID
		}
		s.Bulk(binary.BigEndian.AppendUint16(g.proof(secret, "called"), uint16(id)))
	}
}

// serveCall implements REGIONS CALL kind request.
func (r *Regions) serveCall(s *transport.Session, args [][]byte) {
	g, _ := s.Guest().(*inboundLink)
	if g == nil || g.secret == "" || g.secret != r.opt.Config.Current().Region.Secret {
		s.Error(errNotProven)
		s.End()
		return
	}
	var answer []byte
	var err error
	switch request := args[3]; string(args[2]) {
	case callAsk:
		answer, err = r.serveAsk(request)
	case callHeartbeat:
		answer, err = serveJSON(request, func(theirs *heartbeat) (*heartbeat, error) { return r.heartbeats.answer(r.ctx, theirs) })
	case callJoin:
		answer, err = serveJSON(request, r.serveJoin)
	case callRun:
		answer, err = r.serveRun(s, g, request)
	case callWatch:
		answer, err = r.serveWatch(g, request)
	case callPublish:
		err = r.servePublish(request)
	case callAwait:
		answer, err = r.serveAwait(request)
	case callHead:
		answer, err = serveJSON(request, r.serveHead)
	case callCheck:
		answer = r.serveCheck()
	case callUnwatch:
		err = g.Close()
	default:
		err = fmt.Errorf("this release does not support the call %.20q", args[2])
	}
	if err != nil {
		s.Error("ERR " + err.Error())
		return
	}
	s.Bulk(answer)
}

func serveJSON[R, A any](request []byte, serve func(*R) (*A, error)) ([]byte, error) {
	var in R
	if err := json.Unmarshal(request, &in); err != nil {
		return nil, pieces.ErrForm
	}
	out, err := serve(&in)
	if err != nil {
		return nil, err
	}
	return json.Marshal(out)
}

// minPollTime is the minimum duration of a long poll that finds no deltas. A replica that answers
// in place of the primary does not wait, so the caller would otherwise spin.
const minPollTime = 10 * time.Millisecond

// serveAsk implements callAsk. It passes the question to this region's shard for the slot.
func (r *Regions) serveAsk(request []byte) ([]byte, error) {
	if len(request) < 2 || binary.BigEndian.Uint16(request) >= hashslot.Count {
		return nil, pieces.ErrForm
	}
	q, err := pieces.ParseQuestion(request[2:])
	if err != nil {
		return nil, err
	}
	if q.Kind == pieces.Compare { // Every replication stream begins with it.
		if err := r.checkSource(q.View); err != nil {
			return nil, err
		}
	}
	began := time.Now()
	answer, err := askLocal(r.opt.Server)(r.ctx, binary.BigEndian.Uint16(request), request[2:])
	if early := minPollTime - time.Since(began); err == nil && q.Wait && early > 0 {
		if a, err := pieces.ParseAnswer(answer); err == nil && a.Index == q.After {
			retry.Sleep(r.ctx, early)
		}
	}
	return answer, err
}

// checkSource returns an error if other regions must not replicate from this one under a view. A
// restored or recovered primary region has their view until it starts a new incarnation. They still
// consider it ready, and would replace their slots with its outdated ones.
func (r *Regions) checkSource(view uint64) (err error) {
	s := r.membership.now()
	if !s.hasRegions() || s.standing.View != view {
		s, err = r.membership.fresh()
	}
	switch {
	case err != nil:
		return err
	case !s.hasRegions() || s.standing.View != view:
		return errOtherView
	case !s.Merges && (s.Restored || s.IsHome() && s.missesRecovery(r.opt.Server)):
		return errors.New("the primary region has lost writes, and must contact all regions before it recovers them")
	}
	return nil
}

// A joinRequest is sent by a server that wants to become a region.
type joinRequest struct {
	Name      string   `json:"name"`
	Addrs     []string `json:"addrs"`
	Databases int      `json:"databases"`
	// Level is its feature level. Release 0.6.0 does not send it.
	Level rules.Level `json:"level,omitempty"`
}

// A joinAnswer has ID 0 unless it comes from the active primary region.
type joinAnswer struct {
	Roster roster.Roster `json:"roster"`
	ID     stamp.Life    `json:"id"`
}

// serveJoin implements callJoin. It refuses a server whose feature level is too low for what the
// database already uses. Only the primary region admits the server, so that IDs are unique. Any
// other region just returns the membership (Roster).
func (r *Regions) serveJoin(who *joinRequest) (*joinAnswer, error) {
	if own := r.opt.Config.Current().DatabaseCount(); who.Databases != own {
		return nil, fmt.Errorf("the regions have %d databases, but the new region has %d", own, who.Databases)
	}
	if leases, captures := r.coordination(); !who.Level.Has(rules.Leases) && (leases || captures) {
		return nil, fmt.Errorf("the database has leases or captures, which need feature level %d: upgrade the new region first", rules.Leases)
	}
	if !who.Level.Has(rules.Search) && r.hasIndexes() {
		return nil, fmt.Errorf("the database has search indexes, which need feature level %d: upgrade the new region first", rules.Search)
	}
	a := &joinAnswer{}
	s, err := r.membership.change(func(region *roster.Region) (err error) {
		if err := region.Admission.Check(who.Name); err != nil {
			return err
		}
		if len(region.Removed) > 0 && !who.Level.Has(rules.RegionRemovals) {
			return fmt.Errorf("key patterns have been removed, which needs feature level %d: upgrade the new region first", rules.RegionRemovals)
		}
		if a.ID = 0; !region.Writes() {
			return nil
		}
		a.ID, err = region.Admit(who.Name, who.Addrs)
		return errors.Join(err, region.Check())
	})
	if err != nil {
		return nil, err
	}
	a.Roster = s.Roster
	return a, nil
}
