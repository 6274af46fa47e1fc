package luavm

import "sync/atomic"

// This file limits the steps and memory of a Lua script, which could otherwise block its shard or
// exhaust the process. Scripts run inside the replicated state machine.
//
// Every replica must stop a script at the same instruction. So charges depend only on the script
// and its input: never on addresses, on the capacity of reused memory, or on earlier runs.

// Approximate sizes of objects in bytes.
const (
	valueBytes     = 16
	nodeBytes      = 48
	tableBytes     = 88
	functionBytes  = 48
	upvalueBytes   = 40
	frameBytes     = 32
	coroutineBytes = 5 << 10
)

// Costs in steps. An instruction is one step.
const (
	bytesPerStep      = 256 // copied or compared
	hashBytesPerStep  = 64
	parseBytesPerStep = 16
	valuesPerStep     = 16 // copied
	errorSteps        = 30
)

// fuelRation is the number of steps between two checks of Limits.Stop.
const fuelRation = 1 << 13

// Limits bound one run.
type Limits struct {
	Steps int64
	Bytes int64 // allocated over the whole run, including garbage

	// More, if set, is called once when the run has allocated First bytes. It may block. If it
	// returns false, the run ends as if it had reached Bytes.
	First int64
	More  func() bool

	// Stop, if set, ends the run soon after it becomes true.
	Stop *atomic.Bool
}

// budget is what a run has left.
type budget struct {
	fuel     int64 // steps until the next check; code that cannot raise an error just subtracts
	reserve  int64 // the remaining steps
	bytes    int64
	withheld int64 // bytes that are available only if limits.More agrees
	limits   Limits
}

func newBudget(l Limits) budget {
	b := budget{reserve: l.Steps, bytes: l.Bytes, limits: l}
	if l.More != nil && 0 < l.First && l.First < l.Bytes {
		b.bytes, b.withheld = l.First, l.Bytes-l.First
	}
	return b
}

// StepsUsed returns the number of steps that the run has taken.
func (b *budget) StepsUsed() int64 { return b.limits.Steps - b.reserve - b.fuel }

// BytesLeft returns the number of bytes that the run may still allocate.
func (b *budget) BytesLeft() int64 { return b.bytes + b.withheld }

// BytesUsed returns the number of bytes that the run has allocated.
func (b *budget) BytesUsed() int64 { return b.limits.Bytes - b.BytesLeft() }

// Spend charges n steps, and ends the run if that exceeds its limit.
func (h *heap) Spend(n int64) {
	if h.fuel -= n; h.fuel < 0 {
		h.refuel()
	}
}

// SpendBytes charges the steps for processing n bytes one at a time.
func (h *heap) SpendBytes(n int) { h.Spend(int64(n / parseBytesPerStep)) }

func (h *heap) refuel() {
	left := h.fuel + h.reserve
	if left < 0 {
		h.owner.Abort(ErrSteps)
	}
	if stop := h.limits.Stop; stop != nil && stop.Load() {
		h.owner.Abort(ErrStopped)
	}
	h.fuel = min(left, fuelRation)
	h.reserve = left - h.fuel
}

// Allocate charges n bytes, and ends the run if that exceeds its limit. Call it before allocating.
func (h *heap) Allocate(n int64) {
	if n > h.bytes {
		h.requestBytes(n)
	}
	h.bytes -= n
}

func (h *heap) requestBytes(n int64) {
	if h.withheld > 0 && h.limits.More() {
		h.bytes += h.withheld
	}
	if h.withheld = 0; n > h.bytes {
		h.owner.Abort(ErrMemory)
	}
}
