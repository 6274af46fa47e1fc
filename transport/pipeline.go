package transport

import "time"

// This file estimates where a client's pipeline ends. If a connection closes before the last reply,
// libraries repeat the whole pipeline, including the writes that have run. Outages (outage.go), stops
// (drain.go) and the write gate (write_gate.go) therefore interrupt a client only between two pipelines.

// The protocol does not show where a pipeline ends, and it may arrive in parts. If the input stops between
// two commands, the session assumes that the next part continues the pipeline, unless:
//
//   - The client has paused for pipelineGap.
//   - The last command was EXEC.
//   - Both parts are smaller than smallPart. Libraries split only large pipelines: redis-py does so after
//     6,000 bytes, and around a larger command.
//
// A busy worker never pauses, and would exit on -TRYAGAIN without the last two rules.

// smallPart is the size below which libraries do not split a pipeline.
const smallPart = 4 << 10

// pipelineGap is the longest pause within a pipeline. Tests change it.
var pipelineGap = 100 * time.Millisecond

// pipeline describes the commands that the client may have sent without waiting for their replies.
// Offsets count the bytes that the session has read.
type pipeline struct {
	wrote    time.Time // When the last of them that may have had an effect began, or zero.
	wroteAt  int64     // The offset at the end of that command's round.
	received bool      // checkPipeline has read input that is not parsed yet.

	partAt     int64 // The offset at which the current part began.
	afterSmall bool  // The part before it was small.
	execEnd    int64 // The offset after the last EXEC.

	loadingAt int64 // The offset that the session had read when it last found the node loading.

	refusedAt    time.Time // When the session began to refuse them, or zero.
	refusedAfter int64     // The offset at that time.
	reason       string    // The reply, if one of them has had an effect.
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

// beginPart begins a part with the n bytes that were just read, unless they continue a command.
func (s *Session) beginPart(n int) {
	p, at := &s.pipeline, s.in.parsed()
	if at != s.in.received-int64(n) {
		return
	}
	if p.endPart(at); at == p.execEnd && !p.refusing() {
		p.wrote = time.Time{}
	}
	p.afterSmall, p.partAt = at-p.partAt < smallPart, at
}

// notePause ends the pipeline if the client has paused between two commands. n bytes were just read.
func (s *Session) notePause(n int) {
	if p := &s.pipeline; !p.wrote.IsZero() && s.in.parsed() == s.in.received-int64(n) && time.Since(s.used) >= pipelineGap {
		p.wrote = time.Time{}
	}
}

// midPipeline reports whether another part may follow, of a pipeline that has had an effect.
func (s *Session) midPipeline() bool {
	p, end := &s.pipeline, s.in.received
	if p.wrote.IsZero() || p.refusing() {
		return false
	}
	return s.in.parsed() < end || end != p.execEnd && (!p.afterSmall || end-p.partAt >= smallPart)
}

// awaitPart waits for the next part of a pipeline if the session is about to close or to stop writing,
// and reports whether one has arrived. If none arrives, the pipeline has ended.
//
// A round calls it before it sends its last replies. A client that waits for those cannot begin another
// pipeline, which would look like a part of this one.
func (s *Session) awaitPart() bool {
	closes := s.closes()
	if !closes && s.hurried.Load() == 0 || !s.midPipeline() {
		return false
	}
	for began, late := time.Now(), false; !late; time.Sleep(time.Millisecond) {
		if s.closes() && s.limitDrain() || s.gone.Load() || !closes && s.overdueAtGate() {
			return false
		}
		late = time.Since(began) >= pipelineGap
		_ = s.conn.SetReadDeadline(time.Time{}) // An interruption would fail the read.
		if left := 0; s.in.receiveMore(&left) {
			s.beginPart(-left)
			return true
		}
	}
	if s.in.parsed() == s.in.received {
		s.pipeline.wrote, s.ending = time.Time{}, s.ending || closes
	}
	return false
}
