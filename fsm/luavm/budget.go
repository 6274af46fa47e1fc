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

	// Live, if not zero, bounds the bytes that the run holds at one time; see collect.go.
	Live int64

	// More, if set, is called once when the run holds First bytes. It may block. If it
	// returns false, the run ends as if it had reached Bytes.
	First int64
	More  func() bool

	// Meter, if set, is asked whenever the run has allocated another MeterStep bytes.
	Meter Meter

	// Stop, if set, ends the run soon after it becomes true.
	Stop *atomic.Bool
}

// MeterStep is the most that a run allocates without asking its Meter.
const MeterStep = 1 << 20

// A Meter connects a run to the memory of the process. Its calls change no charges.
type Meter interface {
	// Grow is called before an allocation after which the run holds that many bytes. It may block.
	// If it returns false, the run ends as if it had reached Limits.Bytes.
	Grow(held int64) bool
}

// budget is what a run has left.
type budget struct {
	fuel    int64 // steps until the next check; code that cannot raise an error just subtracts
	reserve int64 // the remaining steps
	bytes   int64 // bytes until the next check
	granted int64 // the bytes that the run will have allocated by then
	meterAt int64 // the allocated bytes at which Limits.Meter is asked
	limits  Limits

	// See collect.go.
	collectable int64 // the held bytes that are in Lua values
	freed       int64 // the bytes that collections have found to be garbage
	collectAt   int64 // the held bytes at which a collection becomes due, or 0
	due         bool
}

func newBudget(l Limits) budget {
	b := budget{reserve: l.Steps, meterAt: MeterStep, limits: l}
	if l.Live > 0 && l.Live < l.Bytes {
		b.collectAt = max(l.Live/2, 1)
	} else {
		b.limits.Live = l.Bytes
	}
	if l.More == nil || l.First >= l.Bytes {
		b.limits.First = 0
	}
	b.grant()
	return b
}

// grant lets the run allocate up to its next limit or threshold without a check.
func (b *budget) grant() {
	used, bytes := b.BytesUsed(), b.BytesLeft()
	for _, threshold := range [...]int64{b.limits.First, b.collectAt} {
		if threshold > 0 {
			bytes = min(bytes, threshold-b.held())
		}
	}
	if b.limits.Meter != nil {
		bytes = min(bytes, b.meterAt-used)
	}
	b.bytes, b.granted = bytes, used+bytes
}

// held returns the bytes that the run has allocated, without those that are known to be garbage.
func (b *budget) held() int64 { return b.BytesUsed() - b.freed }

// StepsUsed returns the number of steps that the run has taken.
func (b *budget) StepsUsed() int64 { return b.limits.Steps - b.reserve - b.fuel }

// BytesLeft returns the number of bytes that the run may still allocate.
func (b *budget) BytesLeft() int64 { return min(b.limits.Bytes-b.BytesUsed(), b.limits.Live-b.held()) }

// BytesUsed returns the number of bytes that the run has allocated.
func (b *budget) BytesUsed() int64 { return b.granted - b.bytes }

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
	if h.fuel = min(left, fuelRation); h.due {
		h.fuel = 0 // Only the interpreter loop can collect, and it looks when the fuel runs out.
	}
	h.reserve = left - h.fuel
}

// Allocate charges n bytes, and ends the run if that exceeds its limit. Call it before allocating.
func (h *heap) Allocate(n int64) {
	if n > h.bytes {
		h.requestBytes(n)
	}
	h.bytes -= n
}

// AllocateValue is Allocate for memory that only Lua values will refer to, so that it is free again
// once the script has dropped them.
func (h *heap) AllocateValue(n int64) {
	h.Allocate(n)
	h.collectable += n
}

func (h *heap) requestBytes(n int64) {
	if first := h.limits.First; first > 0 && n > first-h.held() {
		if h.limits.First = 0; !h.limits.More() {
			h.owner.Abort(ErrMemory)
		}
	}
	if n > h.BytesLeft() {
		h.owner.Abort(ErrMemory)
	}
	if meter := h.limits.Meter; meter != nil && n > h.meterAt-h.BytesUsed() {
		if h.meterAt = h.BytesUsed() + n + MeterStep; !meter.Grow(h.held() + n) {
			h.owner.Abort(ErrMemory)
		}
	}
	if h.collectAt > 0 && n > h.collectAt-h.held() {
		unused := max(h.fuel, 0)
		h.collectAt, h.due, h.fuel, h.reserve = 0, true, h.fuel-unused, h.reserve+unused
	}
	h.grant()
}
