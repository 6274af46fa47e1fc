package budget

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/test/seeds"
)

func never() bool { return false }

func TestSharesWaitInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(100)
		first, second, third, fourth := Share{Budget: b}, Share{Budget: b}, Share{Budget: b}, Share{Budget: b}
		if !first.Try(60) || !second.Try(40) || third.Try(1) {
			t.Fatal("a budget of 100 is not shared as 60 and 40")
		}
		if !first.Try(500) {
			t.Fatal("the oldest share cannot grow")
		}
		first.Give(500)
		var waiters sync.WaitGroup
		waiters.Go(func() { third.Await(90, never) })
		synctest.Wait()
		waiters.Go(func() { fourth.Await(1, never) })
		synctest.Wait()
		if second.Give(40); b.Waiting() != 2 {
			t.Error("a later share has overtaken")
		}
		first.Give(60)
		waiters.Wait()
		third.Give(90)
		if fourth.Give(1); b.Used() != 0 || len(b.holders) != 0 {
			t.Errorf("%d bytes of %d holders are left", b.Used(), len(b.holders))
		}
	})
}

func TestStoppedShareLeavesTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(10)
		holder, stopped, next := Share{Budget: b}, Share{Budget: b}, Share{Budget: b}
		holder.Force(5)
		granted := make(chan bool)
		go func() { granted <- stopped.Await(9, func() bool { return true }) }()
		synctest.Wait()
		if !next.Await(5, never) || <-granted {
			t.Error("the wrong share was granted")
		}
	})
}

func TestPolicies(t *testing.T) {
	for policy, want := range map[Policy]int{Repeatable: 10, Final: 25, Granted: 30} {
		b, accepted := New(10*granule), 0
		for range 30 {
			if m := b.NewMeter(policy); m.Take(granule) {
				accepted++
			} else if m.Wanted() != granule {
				t.Errorf("policy %d: wanted %d bytes", policy, m.Wanted())
			}
		}
		if accepted != want {
			t.Errorf("policy %d: accepted %d results, want %d", policy, accepted, want)
		}
	}
}

// TestOneMeterIsBounded checks that a result of any size passes, but not any number of results.
func TestOneMeterIsBounded(t *testing.T) {
	m := New(10 * granule).NewMeter(Final)
	defer m.Close()
	if !m.Take(100*granule) || m.Take(granule) {
		t.Error("only the first result should be accepted")
	}
	m.Hold(0)
	for accepted := 0; m.Take(granule); accepted++ {
		if accepted > 10 {
			t.Fatal("the meter is not bounded")
		}
	}
}

func TestClosedMeterTakesNothing(t *testing.T) {
	b := New(10 * granule)
	m := b.NewMeter(Final)
	m.Take(granule)
	if m.Close(); m.Take(granule) || b.Used() != 0 {
		t.Errorf("%d bytes are charged", b.Used())
	}
}

// TestRepeatStaysWithinLimit checks that all work finishes, and that its results never exceed the limit.
func TestRepeatStaysWithinLimit(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.New(t), 0))
	synctest.Test(t, func(t *testing.T) {
		const limit = 40 * granule
		b := New(limit)
		var live atomic.Int64
		var workers sync.WaitGroup
		for range 500 {
			size, delay := 1+r.IntN(limit/2), time.Duration(r.IntN(1000))
			workers.Go(func() {
				time.Sleep(delay)
				m, ok := b.NewMeter(Repeatable), false
				defer m.Close()
				m.Repeat(never, func() { ok = m.Take(size) })
				if n := live.Add(int64(size)); !ok || n > limit {
					t.Errorf("accepted: %v, with %d of %d bytes in use", ok, n, limit)
				}
				time.Sleep(delay)
				live.Add(-int64(size))
			})
		}
		if workers.Wait(); b.Used() != 0 {
			t.Errorf("%d bytes are still charged", b.Used())
		}
	})
}

// TestLoneMeterTakesWholeLimit checks that the limit for one meter is lower only if others compete.
func TestLoneMeterTakesWholeLimit(t *testing.T) {
	for others, want := range map[int]int{0: 101, 50: 51} {
		b := New(100 * granule)
		other, m := b.NewMeter(Final), b.NewMeter(Final)
		other.Hold(others * granule)
		accepted := 0
		for accepted <= want && m.Take(granule) {
			accepted++
		}
		if accepted != want {
			t.Errorf("beside %d results: accepted %d, want %d", others, accepted, want)
		}
		other.Close()
		m.Close()
	}
}

func TestOvertakingDoesNotStarve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(100)
		b.Overtaking = true
		slow, large, small, next := Share{Budget: b}, Share{Budget: b}, Share{Budget: b}, Share{Budget: b}
		slow.Force(50)
		go large.Await(90, never)
		if synctest.Wait(); !small.Try(10) || next.Try(1) {
			t.Error("exactly the bytes that the large share leaves should overtake it")
		}
		go next.Await(10, never)
		synctest.Wait()
		if small.Give(10); b.Waiting() != 1 {
			t.Error("a waiting share has not overtaken")
		}
		if slow.Give(50); b.Waiting() != 0 || b.ahead != 0 {
			t.Error("the large share waits for one that has overtaken it")
		}
	})
}
