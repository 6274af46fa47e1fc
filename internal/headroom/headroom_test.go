package headroom

import (
	"math"
	"testing"
)

// fakeProcess is a process whose garbage goes with a collection.
type fakeProcess struct {
	taken, garbage, idle int64
	allocated            uint64
	collections          int
}

func (p *fakeProcess) room(limit int64) *tracker {
	return (&tracker{collect: func() {
		p.collections++
		p.idle, p.garbage = p.idle+p.garbage, 0
	}, readUsage: func(l limits) usage {
		return usage{left: l.addresses - p.taken, idle: p.idle, allocated: p.allocated}
	}}).limit(limits{addresses: limit})
}

// TestFits: a sixteenth stays free, garbage is collected before anything is refused, but not again for nothing.
func TestFits(t *testing.T) {
	p := &fakeProcess{taken: 800 << 20, garbage: 700 << 20, allocated: 800 << 20}
	r := p.room(1600 << 20)
	if !r.fits(700<<20, 0, r.reserve()) || p.collections != 0 {
		t.Errorf("700 MB of 800 don't fit, or there were %d collections", p.collections)
	}
	p.taken = 1500 << 20
	if !r.fits(200<<20, 0, r.reserve()) || p.collections != 1 {
		t.Errorf("200 MB don't fit in the place of 700 MB of garbage, after %d collections", p.collections)
	}
	for range 3 {
		if r.fits(500<<20, 0, r.reserve()) || p.collections != 1 {
			t.Errorf("500 MB fit, or there were %d collections", p.collections)
		}
	}
}

// TestTake: what one was promised others don't get.
func TestTake(t *testing.T) {
	r := (&fakeProcess{}).room(1600 << 20)
	if !r.take(1000<<20, r.reserve()) || r.take(1000<<20, r.reserve()) || !r.take(400<<20, r.reserve()) {
		t.Error("of 1500 MB not 1000 and 400 can be taken")
	}
	r.promised.Add(-1000 << 20)
	if !r.take(1000<<20, r.reserve()) {
		t.Error("what was given back can't be taken again")
	}
	if r.take(200<<20, r.reserve()) || !r.take(200<<20, 0) {
		t.Error("the last 200 of 1600 MB aren't kept for those who may have the reserve")
	}
}

// TestLow: it is looked at when something has been used, and until there is room again.
func TestLow(t *testing.T) {
	p := &fakeProcess{}
	r := p.room(1600 << 20)
	r.low(0)
	if p.taken = 1580 << 20; r.low(1) {
		t.Error("it was looked at for one byte")
	}
	if !r.low(20<<20) || !r.low(1) {
		t.Error("with 10 of 1600 MB there is room")
	}
	p.taken = 800 << 20
	if r.low(1) {
		t.Error("with 800 of 1600 MB there is no room")
	}
}

// TestHeldCounts: idle memory of the heap is no room for slabs until the system has it.
func TestHeldCounts(t *testing.T) {
	held, collections := int64(300<<20), 0
	r := (&tracker{collect: func() { collections++; held = 0 }, readUsage: func(limits) usage {
		return usage{left: 310 << 20, held: held, allocated: 800 << 20}
	}}).limit(limits{memory: 1600 << 20})
	if r.low(20<<20) || collections != 1 {
		t.Errorf("310 MB are left of which the heap holds 300: that is too little, or %d collections", collections)
	}
	if held = 200 << 20; r.low(20<<20) || collections != 1 {
		t.Errorf("of 310 MB the heap holds 200: that is too little, or %d collections", collections)
	}
}

// TestWithoutLimit: then there is always room, and nobody looks.
func TestWithoutLimit(t *testing.T) {
	r := new(tracker).limit(limits{})
	if !r.fits(math.MaxInt64, 0, r.reserve()) || !r.take(math.MaxInt64, r.reserve()) || r.low(math.MaxInt64) || r.remaining() != math.MaxInt64 {
		t.Error("a process without a limit has too little")
	}
	if size, resident := pages(); size < resident || resident < 0 {
		t.Errorf("this process has %d bytes of addresses and %d of memory", size, resident)
	}
}

func TestDeletedDataIsCollectedWithoutAllocations(t *testing.T) {
	p := &fakeProcess{taken: 1500 << 20, garbage: 1400 << 20}
	r := p.room(1600 << 20)
	r.account(-p.garbage)
	if !r.fits(200<<20, 0, r.reserve()) || r.low(0) || p.collections != 1 {
		t.Errorf("memory is still short after %d collections", p.collections)
	}
}

func TestTakeBeforeLimit(t *testing.T) {
	r := (&fakeProcess{}).room(0)
	if !r.take(1000<<20, r.reserve()) {
		t.Fatal("refused without a limit")
	}
	r.promised.Add(-1000 << 20)
	if r.limit(limits{addresses: 1600 << 20}); r.take(2000<<20, r.reserve()) {
		t.Error("2000 MB were granted under a limit of 1600 MB")
	}
}
