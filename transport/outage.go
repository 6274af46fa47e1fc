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

// The protocol does not show where a pipeline ends, and it may arrive in parts. If the input stops between
// two commands, the session assumes that the next part continues the pipeline, unless:
//
//   - The client has paused for pipelineGap.
//   - The last command was EXEC.
//   - Both parts are smaller than smallPart. Libraries split only large pipelines: redis-py does so after
//     6,000 bytes, and around a larger command.
//
// A busy worker never pauses, and would exit on -TRYAGAIN without the last two rules.
const (
	pipelineGap = 100 * time.Millisecond
	smallPart   = 4 << 10
)

// pipelineLimit is how long a pipeline may continue to arrive while it is being refused. A client that
// never waits for its replies, such as a busy ioredis, must leave the node too.
const pipelineLimit = 5 * time.Second

// pipeline describes the commands that the client may have sent without waiting for their replies.
// Offsets count the bytes that the session has read.
type pipeline struct {
	wrote    time.Time // When the last of them that may have had an effect began, or zero.
	wroteAt  int64     // The offset at the end of that command's round.
	received bool      // checkPipeline has read input that is not parsed yet.

	partAt     int64 // The offset at which the current part began.
	afterSmall bool  // The part before it was small.
	execEnd    int64 // The offset after the last EXEC.

	refusedAt    time.Time // When one of them found no primary, or zero.
	refusedAfter int64     // The offset at that time.
}

// refusing reports whether the session refuses all further commands.
func (p *pipeline) refusing() bool { return !p.refusedAt.IsZero() }

// refusal returns the reply to such a command.
func (p *pipeline) refusal() string {
	if p.wrote.IsZero() {
		return errOutage
	}
	return errNoLeader
}

// endPart is called once the current part is known up to the offset end. If that part has begun a new
// pipeline, it forgets the writes of earlier parts.
func (p *pipeline) endPart(end int64) {
	if p.afterSmall && end-p.partAt < smallPart && p.wroteAt <= p.partAt && !p.refusing() {
		p.wrote = time.Time{}
	}
}

// noteEffect records that a command may have had an effect.
func (s *Session) noteEffect(began time.Time) {
	s.pipeline.wrote, s.pipeline.wroteAt = began, s.in.received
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
		p.endPart(s.in.received)
		p.refusedAt, p.refusedAfter = time.Now(), s.in.received
	}
	return p.refusing()
}

// checkPipeline ends the pipeline if no more of it has arrived. It runs before the last replies of a round
// are sent, so that it does not mistake the client's answer to them for a part of the pipeline.
func (s *Session) checkPipeline() {
	p := &s.pipeline
	if !p.refusing() && (p.wrote.IsZero() || time.Since(p.wrote) < pipelineGap) {
		return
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

// resumePipeline begins a part with the n bytes that were just read, unless they continue a command.
func (s *Session) resumePipeline(n int) {
	p, at := &s.pipeline, s.in.parsed()
	if at != s.in.received-int64(n) {
		return
	}
	p.endPart(at)
	if !p.wrote.IsZero() && (at == p.execEnd && !p.refusing() || time.Since(s.used) >= pipelineGap) {
		p.wrote = time.Time{}
	}
	p.afterSmall, p.partAt = at-p.partAt < smallPart, at
}
