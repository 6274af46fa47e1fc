package fsm

import (
	"cmp"
	"sync"
)

// This file makes room in the process for a running script. Nobody can reserve its memory in advance,
// because its needs are unknown, and its limit is a share of what the primary had free at its start.
// Since then, or on this replica, a snapshot or another script may have taken that memory.
//
// A script that runs on one node ends if the memory is gone. A logged script must continue, so it
// takes the memory from snapshots, and keeps other work away from it.
//
// Reserving its limit for every script would be simpler, but the small scripts of a job queue would then
// occupy half of the free memory.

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
	m, call := h.read.m, &h.script
	if h.mustRun() {
		if call.Returned == nil && m.scriptRoom != nil {
			if room := m.scriptRoom(); bytes > room/largeScriptShare {
				call.Returned = m.beginLargeScript(cmp.Or(call.Live, call.Bytes, room))
			}
		}
		m.snapshots.yield(bytes)
	}
	m.collectIfShort(bytes)
}

// beginLargeScript waits until no other shard runs a large logged script, and claims the memory for one
// that may hold limit bytes. The caller must call end at least once.
func (m *Machine) beginLargeScript(limit int64) (end func()) {
	m.running.LargeLogged.Lock()
	if m.claim == nil {
		return sync.OnceFunc(m.running.LargeLogged.Unlock)
	}
	release := m.claim(2 * limit)
	return sync.OnceFunc(func() {
		release()
		m.running.LargeLogged.Unlock()
	})
}
