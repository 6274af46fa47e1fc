package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/rules"
)

// TestOnceLongReply: a reply that is too long isn't kept, but that the command ran is.
func TestOnceLongReply(t *testing.T) {
	p := newPair(t, Options{})
	p.doWords("SET k " + strings.Repeat("x", maxOnceReply))
	if got := p.doWords("ONCE id #2:1000:1000000:1 GETDEL k"); len(got) < maxOnceReply {
		t.Errorf("%.100q", got)
	}
	if got, want := p.doWords("ONCE id #2:1000:1000000:1 GETDEL k"), "-ONCEDONE the command was executed"; !strings.HasPrefix(got, want) {
		t.Errorf("%.200q, want %q", got, want)
	}
	p.compare()
}

// TestOnceBounded: a million IDs of a user take no more memory than they may, what is refused isn't executed, and other users don't feel it.
func TestOnceBounded(t *testing.T) {
	p := newPair(t, Options{})
	const memory = 100_000
	once := func(owner, id int, command string) string {
		return p.doWords(fmt.Sprintf("ONCE id%d #2:1000:%d:%x %s", id, memory, owner, command))
	}
	done := 0
	for i := range 2000 {
		switch got := once(1, i, "INCR k"); {
		case strings.HasPrefix(got, ":"):
			done++
		case !strings.HasPrefix(got, "-ONCEFULL "):
			t.Fatal(got)
		}
	}
	if got := p.doWords("GET k"); got != fmt.Sprintf("$%d\r\n%d\r\n", len(fmt.Sprint(done)), done) || done == 2000 {
		t.Errorf("%d were executed, and the counter is %q", done, got)
	}
	aside := func() *keyspace.DB { return p.leader.ks.DB(keyspace.Aside) }
	if used := aside().UsedBy(1); used > memory+1000 || aside().Len() != done {
		t.Errorf("%d bytes are taken by %d replies", used, aside().Len())
	}
	if got := once(2, 0, "INCR other"); got != ":1\r\n" {
		t.Errorf("another user with the same ID: %q", got)
	}
	p.compare()
	p.now += 2000
	p.apply(done + 1)
	if left := aside().UsedBy(1); left != 0 {
		t.Errorf("%d bytes are left", left)
	}
}

// TestOnceReadsNoForeignKey checks that a key of another shard does not appear to be missing.
func TestOnceReadsNoForeignKey(t *testing.T) {
	p := shardOf(t)
	reply := p.doWords("ONCE id #2:1000:99999:0 EXEC 2 INCR b 4 EVAL_RO return(redis.call('get','a')) 1 b")
	if !strings.Contains(reply, errScriptFar) {
		t.Errorf("got %q, want the error that a transaction gets", reply)
	}
	p.compare()
}

// TestOnceRecordsSameReply checks that the stored reply of a read-only script does not depend on the
// clock or the settings of a replica.
func TestOnceRecordsSameReply(t *testing.T) {
	micros := int64(scriptTime) * 1000
	p := newPair(t, Options{Micros: func() int64 { micros += 7; return micros }})
	p.follower.Scripting.LetScripts(true)
	for i, script := range []string{"return(redis.call('time'))", "return(redis.pcall('debug','sleep',0))"} {
		p.level = rules.RecordedScripts
		p.doWords(fmt.Sprintf("ONCE id%d #2:1000:99999:0 EXEC 2 INCR b 4 EVAL_RO %s 1 b", i, script))
		stored := func(m *Machine) (replies string) {
			m.ks.DB(keyspace.Aside).Scan(0, 100, func(e *keyspace.Entry) { replies += string(e.Str(nil)) })
			return replies
		}
		if a, b := stored(p.leader), stored(p.follower); a != b || a == "" {
			t.Errorf("%s: the replicas have stored %q and %q", script, a, b)
		}
	}
}
