package regions

import (
	"strings"
	"testing"
)

// TestRevokedWhileForwarded changes the permissions of commands that wait in the primary region.
func TestRevokedWhileForwarded(t *testing.T) {
	t.Parallel()
	eu, us := pair(t, 1, 1)
	primary, operator, app := eu.client(0), us.client(0), us.client(0)
	operator.insist("XGROUP CREATE x g $ MKSTREAM", "OK")
	grant := func(pattern string) {
		if _, err := operator.Do("ACL", "SETUSER", "app", "on", "nopass", "+@all", "~"+pattern); err != nil {
			t.Fatal(err)
		}
	}
	grant("x")
	app.must("AUTH app any", "OK")
	app.send("XREADGROUP GROUP g me BLOCK 0 STREAMS x >")
	eu.await("XINFO CONSUMERS x g", "[[name me")
	grant("more:*")
	primary.must("XADD x 1-1 f v", "1-1")
	if got := app.receive(); got != "[[x [[1-1 [f v]]]]]" {
		t.Errorf("a consumer that has gained a permission gets %s", got)
	}

	app.send("XREADGROUP GROUP g late NOACK BLOCK 0 STREAMS x >")
	eu.await("XINFO CONSUMERS x g", "[[name late")
	operator.must("ACL SETUSER app resetkeys", "OK")
	if got := app.receive(); !strings.HasPrefix(got, "-NOPERM") {
		t.Errorf("a consumer that has lost its permission gets %s", got)
	}
	primary.must("XADD x 2-1 f v", "2-1", "XREADGROUP GROUP g other STREAMS x >", "[[x [[2-1 [f v]]]]]")
	app.must("PING", "PONG")
}
