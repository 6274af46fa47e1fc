package fsm

// This file makes room in the process for a running script. Nobody can reserve its memory in advance,
// because its needs are unknown, and its limit is a share of what the primary had free at its start.
// Since then, or on this replica, a snapshot or another script may have taken that memory.
//
// A script that runs on one node ends if the memory is gone. A logged script must continue, so it
// takes the memory from snapshots, and keeps other work away from it.
//
// Reserving the limit of each script would be simpler, but other commands would then be refused
// although they fit.

// largeScriptShare is the part of its limit from which a logged script counts as large.
const largeScriptShare = 8

// Grow implements luavm.Meter. A table or buffer grows by copying, so the script may briefly need as
// much again as it holds.
func (h *scriptHost) Grow(held int64) bool {
	m := h.read.m
	h.makeRoom(held)
	if h.mustRun() || m.hasSpare(held) {
		return true
	}
	if m.receipt != nil { // The primary may have had the memory.
		m.receipt.lost.Store(true)
	}
	return false
}

// mustRun reports whether the script is being applied from the log.
func (h *scriptHost) mustRun() bool { return h.script.Logged && h.read.m.Scripting.dryRun == nil }

// makeRoom frees memory if the process lacks that many bytes for the script.
func (h *scriptHost) makeRoom(bytes int64) {
	m := h.read.m
	if h.mustRun() {
		if h.large == nil && m.scriptRoom != nil && bytes > m.scriptRoom()/largeScriptShare {
			h.large = &largeScript{endTurn: m.running.AwaitLargeLogged(), reserve: m.claim, release: func() {}}
			h.script.Returned = h.large.end
		}
		if h.large != nil {
			h.large.claim(bytes)
		}
		m.snapshots.yield(bytes)
	}
	m.collectIfShort(bytes)
}

// A largeScript is the one logged script of a node that holds much memory.
type largeScript struct {
	endTurn func()                             // Nil after the end.
	reserve func(bytes int64) (release func()) // Options.Claim; it may be nil.
	release func()                             // It ends the current claim.
}

// claim keeps other work from reserving the bytes that the script may allocate next. It replaces the
// earlier claim.
func (s *largeScript) claim(bytes int64) {
	if s.endTurn != nil && s.reserve != nil {
		s.release()
		s.release = s.reserve(bytes)
	}
}

// end may be called more than once.
func (s *largeScript) end() {
	if s.endTurn != nil {
		s.release()
		s.endTurn()
		s.endTurn = nil
	}
}
