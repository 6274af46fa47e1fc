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
// effect. The session refuses all later commands, and keeps the usual error if an earlier write has run.
//
// The alternative was to hold commands until the outage ends. Clients without a timeout would then stay
// at a node that is cut off, and the others could not tell "not executed" from "unknown".

const errOutage = "LOADING The node cannot reach a primary, nothing was executed"

// pipelineGap is how long after a write a pipeline may continue without any input having arrived. The
// protocol does not show where a pipeline ends, and the network may delay a part of it.
const pipelineGap = 100 * time.Millisecond

// pipeline describes the commands that the client may have sent without waiting for their replies.
type pipeline struct {
	wrote    time.Time // When one of them last may have had an effect, or zero.
	refused  bool      // One of them has got errOutage.
	received bool      // checkPipeline has read input that is not parsed yet.
}

// noPrimary reports whether err means that nothing was executed, because the node has found no primary
// with a majority, or has stopped looking for one.
func noPrimary(err error) bool {
	return err != nil && !errors.Is(err, store.ErrUncertain) &&
		(errors.Is(err, store.ErrNotLeader) || errors.Is(err, store.ErrNoQuorum) || errors.Is(err, store.ErrClosed))
}

// refusesPipeline reports whether commands that have all failed with err get errOutage. If so, the
// session refuses the rest of the pipeline, and then ends.
func (s *Session) refusesPipeline(err error) bool {
	p := &s.pipeline
	p.refused = p.refused || noPrimary(err) && p.wrote.IsZero() && !s.auth.operator && !s.router().Cluster()
	return p.refused
}

// checkPipeline ends the pipeline if no more of it has arrived. It runs before the last replies of a round
// are sent, so that it does not mistake the client's answer to them for a part of the pipeline.
func (s *Session) checkPipeline() {
	p := &s.pipeline
	if !p.refused && (p.wrote.IsZero() || time.Since(p.wrote) < pipelineGap) {
		return
	}
	left := 1
	if p.received = s.in.receiveMore(&left); s.in.start == len(s.in.buf) {
		p.wrote, s.ending = time.Time{}, s.ending || p.refused
	}
}

// resumePipeline ends the pipeline if the client has paused before the n bytes that were just read.
func (s *Session) resumePipeline(n int) {
	if p := &s.pipeline; !p.wrote.IsZero() && len(s.in.buf)-s.in.start == n && time.Since(s.used) >= pipelineGap {
		p.wrote = time.Time{}
	}
}
