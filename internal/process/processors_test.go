package process

import (
	"testing"
	"time"
)

func TestSharing(t *testing.T) {
	for _, c := range []struct {
		name         string
		most, count  int // processors that the program may use, and that there are
		used, others float64
		turn         time.Duration
		want         int
	}{
		{"clients are elsewhere", 2, 2, 1.4, 0.02, 10 * time.Microsecond, 2},
		{"nothing to do", 2, 2, 0.01, 0.01, 10 * time.Microsecond, 2},
		{"a client beside it, short commands", 2, 2, 0.9, 0.41, 10 * time.Microsecond, 1},
		{"a client beside it, long commands", 2, 2, 0.95, 0.35, 100 * time.Microsecond, 2},
		{"others take all", 2, 2, 0.9, 1.8, 100 * time.Microsecond, 1},
		{"others take all of a large machine", 16, 16, 5, 16, 100 * time.Microsecond, 8},
		{"others take some", 16, 16, 5, 5.1, 10 * time.Microsecond, 11},
		{"a container of a busy machine", 4, 64, 2, 40, 10 * time.Microsecond, 4},
		{"a container of a full machine", 4, 64, 2, 63, 10 * time.Microsecond, 2},
		{"one processor", 1, 1, 1, 0.5, 10 * time.Microsecond, 1},
	} {
		for _, begins := range []int{c.most, (c.most + 1) / 2} {
			s := sharing{limit: c.most, current: begins, free: float64(c.count)}
			for u, i := (usage{count: c.count}), 0; i < 100; i++ {
				next := usage{at: u.at.Add(busyInterval), own: u.own + time.Duration(c.used*float64(busyInterval)), count: c.count}
				next.all = u.all + next.own - u.own + time.Duration(c.others*float64(busyInterval))
				next.runs = u.runs + uint64((next.own-u.own)/c.turn)
				s.adjust(u, next)
				u = next
			}
			if s.current != c.want {
				t.Errorf("%s: from %d to %d processors, not %d", c.name, begins, s.current, c.want)
			}
		}
	}
}

func TestParseStat(t *testing.T) {
	const stat = "cpu  300 20 100 5000 10 0 7 0 0 0\ncpu0 200 10 50 2500 5 0 4 0 0 0\ncpu1 100 10 50 2500 5 0 3 0 0 0\nintr 5 6\nctxt 17\n"
	if busy, count, err := parseStat([]byte(stat)); err != nil || count != 2 || busy != 4200*time.Millisecond {
		t.Errorf("%v, %d processors, %v", busy, count, err)
	}
	for _, bad := range []string{"", "cpu\n", "cpu 1 2 x\ncpu0 1 2 3\n", "cpu 1 2 3\n", "btime 7\n"} {
		if _, _, err := parseStat([]byte(bad)); err == nil {
			t.Errorf("%q was taken", bad)
		}
	}
}
