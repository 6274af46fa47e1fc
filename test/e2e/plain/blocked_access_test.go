package plain

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// blockedAccessCases block a user, change its rules, and then supply data. reply is a part of the
// user's reply, and left is a part of the reply to check. With four shards, the keys a, b, c and d
// are in different ones.
var blockedAccessCases = []struct{ setup, wait, rules, supply, reply, check, left string }{
	{"", "BLPOP a 0", "resetkeys", "RPUSH a v", "-NOPERM", "LLEN a", ":1"},
	{"", "BRPOP a b c d 0", "-@list", "RPUSH c v", "-NOPERM", "LLEN c", ":1"},
	{"", "BLMOVE a b LEFT LEFT 0", "resetkeys ~a", "RPUSH a v", "-NOPERM", "LLEN a", ":1"},
	{"", "BZPOPMIN b 0", "resetkeys %R~*", "ZADD b 1 v", "-NOPERM", "ZCARD b", ":1"},
	{"", "BLMPOP 0 2 a b LEFT", "resetkeys ~a ~b", "RPUSH b value", "value", "LLEN b", ":0"},
	{"SET d v", "LEASE ACQUIRE d me 60000 WAIT 0", "resetkeys", "DEL d", "-NOPERM", "EXISTS d", ":0"},
	{"", "XREAD BLOCK 0 STREAMS a b $ $", "resetkeys", "XADD a * f v", "-NOPERM", "", ""},
	{"XGROUP CREATE a g $ MKSTREAM", "XREADGROUP GROUP g me BLOCK 0 STREAMS a >", "resetkeys",
		"XADD a * f v", "-NOPERM", "XPENDING a g", ":0"},

	// The user can always read the stream, but not always the captured keys.
	{"CHANGES CREATE feed PREFIX s:", "XREAD BLOCK 0 STREAMS feed $", "resetkeys ~feed", "SET s:1 v", "-NOPERM", "", ""},
	{"", "XREAD BLOCK 0 STREAMS feed a b $ $ $", "resetkeys ~feed ~?", "SET s:2 v", "-NOPERM", "", ""},
	{"", "XREAD BLOCK 0 STREAMS feed $", "resetkeys ~feed ~s:*", "SET s:3 v", "s:3", "", ""},
	{"XGROUP CREATE feed g $", "XREADGROUP GROUP g me BLOCK 0 STREAMS feed >", "resetkeys ~feed ~s:*",
		"SET s:4 v", "s:4", "", ""},
	{"", "XREADGROUP GROUP g me BLOCK 0 STREAMS feed >", "resetkeys ~feed", "SET s:5 v", "-NOPERM", "XPENDING feed g", ":1"},
}

func TestPermissionsOfBlockedCommands(t *testing.T) {
	t.Parallel()
	onPlainTopologies(t, func(t *testing.T, c *harness.Cluster, node, other int) {
		admin, user := e2e.DialNode(t, c, other), e2e.DialNode(t, c, node)
		do := func(line string) string {
			if line == "" {
				return ""
			}
			return string(e2e.Do(t, admin, strings.Fields(line)...).Raw)
		}
		for _, k := range blockedAccessCases {
			do("DEL a b c d")
			do(k.setup)
			do("ACL SETUSER app reset on nopass +@all ~* &*")
			e2e.Do(t, user, "AUTH", "app", "any")
			user.Send(strings.Fields(k.wait)...)
			e2e.Must(t, user.Flush())
			e2e.Eventually(t, k.wait+" blocks", func() error {
				if n := e2e.InfoNumber(t, c.Addr(node), "clients", "blocked_clients"); n != 1 {
					return fmt.Errorf("%d clients are blocked", n)
				}
				return nil
			})
			do("ACL SETUSER app " + k.rules)
			do(k.supply)
			if r, err := user.Receive(); err != nil || !strings.Contains(string(r.Raw), k.reply) {
				t.Fatalf("%s after %s: got %q, %v, want %s", k.wait, k.rules, r.Raw, err, k.reply)
			}
			if got := do(k.check); !strings.Contains(got, k.left) {
				t.Errorf("%s after %s: %s is %q, want %s", k.wait, k.rules, k.check, got, k.left)
			}
		}
	})
}
