package fsm

import (
	"testing"

	"github.com/quorate/quorate/rules"
)

func TestOnceWithKeylessScript(t *testing.T) {
	const head, syntax = "ONCE id #2:1000:99999:0 EXEC 2 INCR a 3 ", "-ERR syntax error\r\n"
	for _, c := range []struct {
		level        rules.Level
		script, want string
	}{
		{7, "EVAL return(redis.call('incr','b')) 0", syntax},
		{8, "EVAL return(redis.call('incr','b')) 0", "*2\r\n:1\r\n:1\r\n"},
		{8, "EVAL_RO return(2) 0", "*2\r\n:1\r\n:2\r\n"},
		{8, "EVAL return(2) 1", syntax},
	} {
		p := newPair(t, Options{})
		p.level = c.level
		for range 2 {
			if got := p.doWords(head + c.script); got != c.want {
				t.Errorf("level %d: %s replies %q, want %q", c.level, c.script, got, c.want)
			}
		}
		p.compare()
	}
}
