package fsm

import (
	"math"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/internal/local"
	"github.com/quorate/quorate/rules"
)

// TestScriptBudget makes sure that scripts in an entry may use up what the entry says, on every replica, whatever the replicas'
// configuration, and that entries without that have the bounds of early releases.
func TestScriptBudget(t *testing.T) {
	p := newPair(t, Options{Memory: &Memory{}})
	p.leader.memory = &Memory{}
	p.level = rules.Newest
	run := func(steps, bytes int64, script string) string {
		t.Helper()
		p.leader.memory.Store(MemoryLimit{ScriptSteps: steps, ScriptBytes: bytes})
		return string(p.apply(0, append(p.leader.Scripting.Budget(math.MaxInt64), p.script(script, "0"))...))
	}
	const loop = "redis.call('incr', 'n') for i = 1, 1e5 do end return 1"
	if got := run(10_000, 1<<20, loop); !strings.Contains(got, "more steps") {
		t.Errorf("a budget of too few steps: %q", got)
	}
	if got := run(1_000_000, 1<<20, loop); got != ":1\r\n" {
		t.Errorf("a budget of enough steps: %q", got)
	}
	const grow = "redis.call('incr', 'n') local s = 'x' for i = 1, 20 do s = s .. s end return #s"
	if got := run(1_000_000, 1<<20, grow); !strings.Contains(got, "more memory") {
		t.Errorf("a budget of too little memory: %q", got)
	}
	if got := run(1_000_000, 4<<20, grow); got != ":1048576\r\n" {
		t.Errorf("a budget of enough memory: %q", got)
	}
	if got := run(0, 0, grow); got != ":1048576\r\n" {
		t.Errorf("an entry that says nothing: %q", got)
	}
	const version = "redis.call('incr', 'n') return redis.REDIS_VERSION"
	if got := run(0, 0, version); got != "$5\r\n8.0.0\r\n" {
		t.Errorf("the version in a new entry: %q", got)
	}
	const other = "return server.call('incr', 'other') + server.LOG_DEBUG"
	library := [][]byte{[]byte("FUNCTION"), []byte("LOAD"), []byte("REPLACE"),
		[]byte("#!lua name=l\nserver.register_function('f', function() return server.call('incr', 'other') end)")}
	if got := run(0, 0, other); got != ":1\r\n" {
		t.Errorf("the other name in a new entry: %q", got)
	}
	if got := string(p.do(0, library)) + p.doWords("FCALL f 0"); got != "$1\r\nl\r\n:2\r\n" {
		t.Errorf("the other name in a library: %q", got)
	}
	p.level = rules.ScriptVersion - 1
	if got := run(0, 0, version); got != "$6\r\n7.0.15\r\n" {
		t.Errorf("the version in an old entry: %q", got)
	}
	if got := run(0, 0, other) + string(p.do(0, library)); strings.Count(got, "nonexistent global variable 'server'") != 2 {
		t.Errorf("the other name in old entries: %q", got)
	}
	p.level = rules.ScriptNumerals - 1
	if got := run(0, 0, "redis.call('incr', 'n') for i = 1, '2' do end"); !strings.Contains(got, "must be a number") {
		t.Errorf("a for loop to a string in an old entry: %q", got)
	}
}

// TestLargeScriptsTakeTurns makes sure that a script waits while another allocates much, and can be ended meanwhile.
func TestLargeScriptsTakeTurns(t *testing.T) {
	r, first, second, third := &Running{}, &local.Script{}, &local.Script{}, &local.Script{}
	if !r.Large.Take(first) {
		t.Fatal("nobody has the turn, and it can't be taken")
	}
	got := make(chan bool)
	go func() { got <- r.Large.Take(second) }()
	second.Abort(r)
	if <-got {
		t.Error("two have the turn")
	}
	go func() { got <- r.Large.Take(third) }()
	r.Large.Give()
	if !<-got {
		t.Error("the turn was given back, and can't be taken")
	}
}
