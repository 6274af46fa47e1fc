package regions

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/regions/roster"
)

// withPatterns returns the membership of us with the patterns of docs/active-active.md. all means
// that every region writes the other keys.
func withPatterns(all bool) *state {
	s := membershipOf(us,
		roster.KeyHome{Pattern: "lock:us:*", Region: us, Ready: true},
		roster.KeyHome{Pattern: "moving:*", Region: eu},
		roster.KeyHome{Pattern: "cache:*"},
		roster.KeyHome{Pattern: "lock:*", Region: eu, Ready: true},
	)
	s.All = all
	return s
}

// destination describes a route as a client of us experiences it.
func destination(r route) string {
	switch {
	case r.refusal != "":
		return "refused"
	case r.waits:
		return "waits"
	case r.to == eu:
		return "eu"
	}
	return "us"
}

// TestRoutes follows "Which keys need a primary region" in docs/active-active.md.
func TestRoutes(t *testing.T) {
	ss := newNode(t, nil, &fakeServer{}).sessions
	load := fsm.Op{Cmd: fsm.CommandOf("FUNCTION LOAD"), Args: [][]byte{[]byte("FUNCTION"), []byte("LOAD"), nil}}
	tx := func(a, b string) fsm.Op { return fsm.Op{Tx: []fsm.Op{operation(a), operation(b)}} }
	for name, c := range map[string]struct {
		op              fsm.Op
		readOnly        bool
		withAll, withEU string // after REGIONS HOME * ALL, and after REGIONS HOME * eu
	}{
		"write without pattern":  {operation("SET k v"), false, "us", "eu"},
		"read without pattern":   {operation("GET k"), false, "us", "us"},
		"pattern of all regions": {operation("SET cache:1 v"), false, "us", "us"},
		"write with primary":     {operation("SET lock:1 v"), false, "eu", "eu"},
		"read with primary":      {operation("GET lock:1"), false, "eu", "eu"},
		"read after READONLY":    {operation("GET lock:1"), true, "us", "us"},
		"write after READONLY":   {operation("DEL lock:1"), true, "eu", "eu"},
		"longest pattern":        {operation("SET lock:us:1 v"), false, "us", "us"},
		"changing primary":       {operation("GET moving:1"), false, "waits", "waits"},
		"one primary":            {operation("DEL cache:1 lock:1"), false, "eu", "eu"},
		"two primaries":          {operation("DEL lock:1 lock:us:1"), false, "refused", "refused"},
		"transaction":            {tx("INCR k", "INCR lock:us:1"), false, "us", "refused"},
		"script":                 {operation("EVAL return 1 lock:1"), false, "eu", "eu"},
		"function library":       {load, false, "eu", "eu"},
	} {
		for all, want := range map[bool]string{true: c.withAll, false: c.withEU} {
			if got := destination(ss.routeOf(withPatterns(all), &c.op, c.readOnly)); got != want {
				t.Errorf("%s (all regions write: %t): got %s, want %s", name, all, got, want)
			}
		}
	}
}

func TestPipelineIsSplitWhereRouteChanges(t *testing.T) {
	ss := newNode(t, nil, &fakeServer{}).sessions
	for _, c := range []struct {
		pipeline, to string
		together     int
	}{
		{"INCR a; GET b; INCR lock:us:1", "us", 3},
		{"INCR a; INCR lock:1; INCR b", "us", 1},
		{"INCR lock:1; INCR lock:2; GET a", "eu", 2},
		{"INCR lock:1; INCR moving:1", "eu", 1},
		{"DEL lock:1 lock:us:1; GET a", "refused", 1},
	} {
		u := &fsm.Unit{}
		for command := range strings.SplitSeq(c.pipeline, ";") {
			u.Ops = append(u.Ops, operation(command))
		}
		if r, n := ss.routeOfUnit(withPatterns(true), u); destination(r) != c.to || n != c.together {
			t.Errorf("%s: got %s for %d commands, want %s for %d", c.pipeline, destination(r), n, c.to, c.together)
		}
	}
}

// TestReadDoesNotFollowNeighborToThirdRegion covers keys without a pattern. Only this region and
// the primary region of the database are certain to have a client's writes to them.
func TestReadDoesNotFollowNeighborToThirdRegion(t *testing.T) {
	ss, s := newNode(t, nil, &fakeServer{}).sessions, withPatterns(false)
	s.Homes = append(s.Homes, roster.KeyHome{Pattern: "far:*", Region: stamp.LifeOf(2, 1), Ready: true})
	for key, together := range map[string]int{"lock:us:1": 2, "lock:1": 2, "far:1": 1} {
		read, neighbor := operation("GET k"), operation("GET "+key)
		for _, ops := range [][]fsm.Op{{read, neighbor}, {neighbor, read}} {
			if _, n := ss.routeOfUnit(s, &fsm.Unit{Ops: ops}); n != together {
				t.Errorf("%s, %s: %d commands run together, want %d", ops[0].Args[1], ops[1].Args[1], n, together)
			}
		}
	}
}

// TestReadDoesNotFollowNeighborToLaggingPrimary covers the cases in which even the primary region
// of the database may lack a client's writes.
func TestReadDoesNotFollowNeighborToLaggingPrimary(t *testing.T) {
	ss := newNode(t, nil, &fakeServer{}).sessions
	for command, ready := range map[string]bool{"GET k": false, "DBSIZE": true, "SORT_RO k BY lock:us:*": true, "EVAL_RO return 1 k": true} {
		s := withPatterns(false)
		s.Ready = ready
		read, neighbor := operation(command), operation("GET lock:1")
		for _, ops := range [][]fsm.Op{{read, neighbor}, {neighbor, read}} {
			if _, n := ss.routeOfUnit(s, &fsm.Unit{Ops: ops}); n != 1 {
				t.Errorf("%s and %s run together", ops[0].Args, ops[1].Args)
			}
		}
	}
}
