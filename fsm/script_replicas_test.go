package fsm

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/script"
	"github.com/quorate/quorate/rules"
)

// TestLogIgnoresLocalScripts checks that a script which was loaded on one replica alone does not change
// the effect of entries there.
func TestLogIgnoresLocalScripts(t *testing.T) {
	const body = "return(redis.call('incr',KEYS[1]))"
	s, err := script.New(body)
	if err != nil {
		t.Fatal(err)
	}
	p := newPair(t, Options{})
	p.follower.brought.add(p.follower.broughtLimit(loadShare), s)
	if got := p.doWords("EVALSHA " + s.SHA + " 1 k"); !strings.HasPrefix(got, "-NOSCRIPT") {
		t.Errorf("EVALSHA replies %q", got)
	}
	p.compare()
	p.doWords("EVAL " + body + " 1 k")
	if p.follower.Scripting.scripts.find([]byte(s.SHA)) == nil {
		t.Error("EVAL has not cached the script on the follower")
	}
}

// TestScriptCannotStoreAccessTimes checks the uses of OBJECT IDLETIME that a logged script is refused.
func TestScriptCannotStoreAccessTimes(t *testing.T) {
	p := newPair(t, Options{})
	p.level = rules.AccessTimes
	p.doWords("SET k v")
	const idle = "redis.call('object','idletime','k')"
	for command, refused := range map[string]bool{
		"EVAL_RO return(" + idle + ") 0":                            false,
		"EVAL redis.call('set','a',1)return(" + idle + ") 0":        false,
		"EVAL return(" + idle + "+" + idle + ") 0":                  false,
		"EVAL redis.call('set','a'," + idle + ") 0":                 true,
		"ONCE id #2:1000:99999:0 EVAL return(" + idle + ") 1 other": true,
	} {
		if got := p.doWords(command); strings.Contains(got, errScriptAccessTimes) != refused {
			t.Errorf("%s replies %q", command, got)
		}
	}
}

// TestAccessTimesCannotSplitReplicas checks calls that a script makes on only one of the replicas.
func TestAccessTimesCannotSplitReplicas(t *testing.T) {
	for command, refused := range map[string]bool{
		"GET b": false, "TIME": false, "SELECT 1": false,
		"DEL b": true, "PFCOUNT b": true, "FLUSHALL": true, "PUBLISH c m": true, "PUBSUB NUMPAT": true,
		"GET a": true, "DBSIZE": true, "SORT_RO {b}list BY a*": true, // These need another shard.
	} {
		t.Run(command, func(t *testing.T) {
			p := shardOf(t)
			p.level = rules.AccessTimes
			p.doWords("SET b 1")
			p.doWords("RPUSH {b}list 1 2 3 4")
			p.now += 60_000
			p.doWords("GET b")
			got := string(p.apply(0, evalOp(`redis.call('incr', '{b}n')
				if redis.call('object', 'idletime', 'b') == 0 then return {redis.pcall(unpack(ARGV))} end`,
				strings.Fields(command)...)))
			if !strings.HasPrefix(got, "*1") || strings.Contains(got, errScriptAccessTimes) != refused {
				t.Errorf("the script replies %q", got)
			}
			p.compare()
		})
	}
}
