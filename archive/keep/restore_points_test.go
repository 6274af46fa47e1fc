package keep

import (
	"testing"
	"time"
)

func TestMoments(t *testing.T) {
	var m moments
	note := func(ms int, index uint64) { m.note(moment{time.Duration(ms) * time.Millisecond, index}, true) }
	note(0, 5)
	note(100, 5)
	note(200, 6)
	note(300, 7)
	note(400, 7)
	note(30200, 7)
	note(30400, 7)
	note(40000, 8)
	if got := m.take(7); len(got) != 4 || got[0] != (moment{0, 5}) || got[3] != (moment{30400 * time.Millisecond, 7}) {
		t.Errorf("%v", got)
	}
	if at, ok := m.after(7); !ok || at != 40*time.Second {
		t.Errorf("entry 8 was committed at %v", at)
	}
	if at, ok := m.after(8); ok {
		t.Errorf("entry 9 was committed at %v", at)
	}
}

// TestManyMoments: while a place is away memory is bounded, and what is left covers all the time.
func TestManyMoments(t *testing.T) {
	var m, follower moments
	const count = 10 * maxMoments
	for i := range count {
		m.note(moment{time.Duration(i) * pollEvery, uint64(i + 1)}, true)
		follower.note(moment{time.Duration(i) * pollEvery, uint64(i + 1)}, false)
	}
	got := m.take(count)
	if len(got) > maxMoments || len(got) < maxMoments/4 {
		t.Fatalf("%d moments", len(got))
	}
	for i := 1; i < len(got); i++ {
		if got[i].at-got[i-1].at > 32*pollEvery {
			t.Fatalf("nothing between %v and %v", got[i-1], got[i])
		}
	}
	if n := time.Duration(len(follower.all)); n > 1+followerAge/pollEvery {
		t.Errorf("%d moments of a replica that doesn't lead", n)
	}
}
