package transport

import (
	"errors"
	"time"

	"github.com/quorate/quorate/store"
)

// A standalone Redis never replies -TRYAGAIN or -CLUSTERDOWN, so its libraries pass these errors to the
// application, and workers exit. They do know -LOADING and a closed connection. In plain mode, a command
// that has found no primary therefore gets -LOADING, and its connection is closed after the last reply.
// The client then asks its Sentinels or its load balancer again, and so leaves a node that is cut off.
//
// After -LOADING, redis-py repeats its whole pipeline. No other write of that pipeline may therefore take
// effect. The session refuses all later commands, and replies -TRYAGAIN if an earlier write has run.
// A closed connection has the same effect, so it then also waits for the end of the pipeline.
//
// The alternative was to hold commands until the outage ends. Clients without a timeout would then stay
// at a node that is cut off, and the others could not tell "not executed" from "unknown".

const errOutage = "LOADING The node cannot reach a primary, nothing was executed"

// pipelineLimit is how long a pipeline may continue to arrive while it is being refused. A client that
// never waits for its replies, such as a busy ioredis, must leave the node too.
const pipelineLimit = 5 * time.Second

// refusing reports whether the session refuses all further commands.
func (p *pipeline) refusing() bool { return !p.refusedAt.IsZero() }

// refusal returns the reply to such a command.
func (p *pipeline) refusal() string {
	if p.wrote.IsZero() {
		return errOutage
	}
	return p.reason
}

// refuse makes the session refuse all further commands. It has read up to the offset end.
func (p *pipeline) refuse(end int64, reason string) {
	p.endPart(end)
	p.refusedAt, p.refusedAfter, p.reason = time.Now(), end, reason
}

// findsLoading reports whether the node is loading, or still was when the current command had arrived. So
// the end of a load does not divide the commands that were read together.
func (s *Session) findsLoading() bool {
	p := &s.pipeline
	if loading := s.srv.opts.Loading; loading != nil && loading(-1) {
		p.loadingAt = s.in.received
		return true
	}
	return p.loadingAt > 0 && s.in.parsed() <= p.loadingAt
}

// noPrimary reports whether err means that nothing was executed, because the node has found no primary
// with a majority, or has stopped looking for one.
func noPrimary(err error) bool {
	return err != nil && !errors.Is(err, store.ErrUncertain) &&
		(errors.Is(err, store.ErrNotLeader) || errors.Is(err, store.ErrNoQuorum) || errors.Is(err, store.ErrClosed))
}

// refusesPipeline is called for a command that has failed with err. It reports whether the session refuses
// the rest of the pipeline, and then ends.
func (s *Session) refusesPipeline(err error) bool {
	p := &s.pipeline
	if !p.refusing() && noPrimary(err) && !s.auth.operator && !s.router().Cluster() {
		p.refuse(s.in.received, errNoLeader)
	}
	return p.refusing()
}

// checkPipeline ends the pipeline if no more of it has arrived. It runs before the last replies of a round
// are sent, so that it does not mistake the client's answer to them for a part of the pipeline.
func (s *Session) checkPipeline() {
	p := &s.pipeline
	if p.received = !s.ending && s.awaitPart(); p.received {
		return
	}
	if !p.refusing() && (p.wrote.IsZero() || time.Since(p.wrote) < pipelineGap) {
		return
	}
	if s.closes() {
		_ = s.conn.SetReadDeadline(time.Time{}) // The interruption would fail the read.
	}
	left := 1
	switch p.received = s.in.receiveMore(&left); {
	case s.in.start < len(s.in.buf):
	case !p.refusing():
		p.wrote = time.Time{}
	// Refusals are fast, so a session that has read more since the first one may be ahead of the sender.
	case p.wrote.IsZero(), s.in.received == p.refusedAfter, time.Since(p.refusedAt) >= pipelineLimit:
		s.ending = true
	}
}
