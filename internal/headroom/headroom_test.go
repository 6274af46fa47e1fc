package headroom

import (
	"math"
	"testing"
	"testing/synctest"
	"time"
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
	}}).limit(limits{addresses: limit}, 0)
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
	}}).limit(limits{memory: 1600 << 20}, 1600<<20)
	if r.low(20<<20) || collections != 1 {
		t.Errorf("310 MB are left of which the heap holds 300: that is too little, or %d collections", collections)
	}
	if held = 200 << 20; r.low(20<<20) || collections != 1 {
		t.Errorf("of 310 MB the heap holds 200: that is too little, or %d collections", collections)
	}
}

// TestAlwaysLimited checks the limits of the test's own process.
func TestAlwaysLimited(t *testing.T) {
	limit, source := Limit()
	if limit <= 0 || limit > int64(MachineMemory()) || source == "" || Left() >= limit || Fits(limit) || !Fits(Asking) {
		t.Errorf("the limit is %d bytes from %q, and %d are left", limit, source, Left())
	}
	Configure(256 << 20)
	if lower, source := Limit(); lower != 256<<20 || source != Directive || Fits(lower) {
		t.Errorf("the configured limit is %d bytes from %q", lower, source)
	}
	Configure(math.MaxInt64)
	defer Configure(0)
	if got, _ := Limit(); got != limit {
		t.Errorf("the configuration has raised the limit from %d to %d bytes", limit, got)
	}
}

// TestOtherProcesses checks that memory which other processes hold is not granted.
func TestOtherProcesses(t *testing.T) {
	const machine, own = 8 << 30, 1 << 30
	r := &tracker{collect: func() {}, readUsage: func(l limits) usage { return usage{left: l.memory - own} }}
	for available, want := range map[int64]struct{ fits, low bool }{
		6 << 30: {fits: true}, 2 << 30: {}, 100 << 20: {}, 50 << 20: {low: true},
	} {
		r.limit(limits{memory: machine}, own+available)
		if fits, low := r.fits(3<<30, 0, r.reserve()), r.low(0); fits != want.fits || low != want.low {
			t.Errorf("with %d bytes available, 3 GiB fit: %v, and memory is low: %v", available, fits, low)
		}
	}
}

// TestMeasuresRarelyWithMuchMemory counts the measurements that a second of small commands causes.
func TestMeasuresRarelyWithMuchMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var measured int
		r := (&tracker{readUsage: func(l limits) usage {
			measured++
			return usage{left: l.memory / 2}
		}}).limit(limits{memory: 8 << 30}, 8<<30)
		r.safeUntil.Store(math.MinInt64) // The clock of the bubble is before the start of the process.
		for range 1000 {
			r.collectIfShort()
			if !r.grant(1<<20) || r.untilExhausted(1<<20) < 0 {
				t.Fatal("1 MiB does not fit")
			}
			time.Sleep(time.Millisecond)
		}
		if measured < 10 || measured > 30 {
			t.Errorf("the process was measured %d times", measured)
		}
	})
}

func TestDeletedDataIsCollectedWithoutAllocations(t *testing.T) {
	p := &fakeProcess{taken: 1500 << 20, garbage: 1400 << 20}
	r := p.room(1600 << 20)
	r.account(-p.garbage)
	if !r.fits(200<<20, 0, r.reserve()) || r.low(0) || p.collections != 1 {
		t.Errorf("memory is still short after %d collections", p.collections)
	}
}
