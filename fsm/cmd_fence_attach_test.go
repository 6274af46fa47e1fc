package fsm

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/rules"
)

// TestAttachOnlyWrittenKeys changes {s}k as a side effect, and writes {s}out.
func TestAttachOnlyWrittenKeys(t *testing.T) {
	for _, c := range []struct{ setup, fenced string }{
		{"PFADD {s}k a", "PFCOUNT {s}k"},
		{"PFADD {s}k a", "EVAL redis.call('set','{s}out',redis.call('pfcount',KEYS[1])) 1 {s}k"},
		{"PFADD {s}k a", "EXEC 3 SET {s}out v 3 PFADD {s}k a 2 PFCOUNT {s}k"},
		{"TS.CREATE {s}k;TS.ADD {s}out 1 1;TS.CREATERULE {s}out {s}k AGGREGATION sum 10;TS.ADD {s}out 2 1", "TS.ADD {s}out 20 1"},
	} {
		for level, exists := range map[rules.Level]string{7: ":0\r\n", rules.AttachWrittenKeys: ":1\r\n"} {
			p := newPair(t, Options{})
			p.level = level
			run := func(line string) string {
				reply := string(p.apply(0, opOf(line, 0)))
				if reply[0] == '-' {
					t.Fatalf("%s: %s", line, reply)
				}
				return reply
			}
			for line := range strings.SplitSeq(c.setup, ";") {
				run(line)
			}
			token := strings.Trim(run("LEASE ACQUIRE {s}lock me 60000"), ":\r\n")
			run("FENCE {s}lock " + token + " ATTACH " + c.fenced)
			run("LEASE RELEASE {s}lock " + token)
			if got, want := run("EXISTS {s}k")+run("EXISTS {s}out"), exists+":0\r\n"; got != want {
				t.Errorf("%s at level %d: got %q, want %q", c.fenced, level, got, want)
			}
			p.compare()
		}
	}
}

// TestWritesNameAKeyForWriting checks the key flags on which ATTACH and ACLs rely.
func TestWritesNameAKeyForWriting(t *testing.T) {
	needsOnlyReadAccess := map[string]bool{"XREADGROUP": true, "PFDEBUG": true} // As in Redis.
	for _, top := range Commands() {
		for _, c := range append([]*Command{top}, top.Sub...) {
			var flags command.KeyFlags
			for _, k := range c.Keys {
				flags |= k.Flags
			}
			if c.Flags.Has(command.Write) && flags != 0 && !needsOnlyReadAccess[c.Name] &&
				flags&(command.KeyInsert|command.KeyUpdate|command.KeyDelete) == 0 {
				t.Errorf("%s names no key for writing", nameOf(c))
			}
		}
	}
}
