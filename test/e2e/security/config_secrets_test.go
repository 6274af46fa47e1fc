package security

import (
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
)

// TestConfigSecrets checks that a user with read-only access to the configuration cannot read
// passwords.
func TestConfigSecrets(t *testing.T) {
	t.Parallel()
	addr, _ := e2e.StartNode(t, "--requirepass", "secret-1", "--masterauth", "secret-2", "--masteruser", "secret-3",
		"--tls-key-file-pass", "secret-4", "--tls-client-key-file-pass", "secret-5")
	admin := e2e.AwaitConn(t, addr, []string{"AUTH", "secret-1"}, "PING")
	e2e.Do(t, admin, "ACL", "SETUSER", "reader", "on", ">r", "+config|get", "+ping")
	e2e.Do(t, admin, "ACL", "SETUSER", "writer", "on", ">w", "+config", "+ping")
	values := func(user, password, pattern string) map[string]string {
		t.Helper()
		all := map[string]string{}
		got := e2e.Do(t, e2e.AwaitConn(t, addr, []string{"AUTH", user, password}, "PING"), "CONFIG", "GET", pattern).Strings()
		for i := 0; i+1 < len(got); i += 2 {
			all[got[i]] = got[i+1]
		}
		return all
	}
	for name, secret := range map[string]string{"requirepass": "secret-1", "masterauth": "secret-2", "MasterAuth": "secret-2", "masteruser": "secret-3",
		"tls-key-file-pass": "secret-4", "tls-client-key-file-pass": "secret-5"} {
		if got, ok := values("reader", "r", name)[name]; !ok || got != "" {
			t.Errorf("who may only read gets %s %q, %v", name, got, ok)
		}
		if got := values("writer", "w", name)[name]; got != secret {
			t.Errorf("who may write gets %s %q, not %q", name, got, secret)
		}
	}
	if all := values("reader", "r", "*"); all["masterauth"] != "" || all["requirepass"] != "" || all["maxclients"] == "" {
		t.Errorf("CONFIG GET *: masterauth %q, requirepass %q, maxclients %q", all["masterauth"], all["requirepass"], all["maxclients"])
	}
}
