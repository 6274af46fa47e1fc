package security

import (
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// TestUsersWhileAway checks that a node that was offline when a user was deleted never accepts that
// user after it returns.
func TestUsersWhileAway(t *testing.T) {
	e2e.LongOnly(t)
	t.Parallel()
	for name, plain := range map[string]bool{"cluster": false, "plain": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := harness.New(t, harness.Options{Kind: harness.Quorate{Cluster: !plain, Plain: plain}, Loopback: true})
			const away = 2
			for range 5 {
				e2e.Eventually(t, "there is a user", func() error {
					_, err := e2e.Ask(c.Addr(0), "ACL", "SETUSER", "ann", "on", ">secret", "+@all", "~*", "&*")
					return err
				})
				e2e.Eventually(t, "he gets in", func() error { _, err := e2e.Ask(c.Addr(away), "AUTH", "ann", "secret"); return err })
				e2e.Must(t, c.Kill(away))
				e2e.Eventually(t, "he is removed", func() error { _, err := e2e.Ask(c.Addr(0), "ACL", "DELUSER", "ann"); return err })
				e2e.Must(t, c.Node(away).Start())
				began := time.Now()
				e2e.Eventually(t, "the node is back", func() error {
					if _, err := e2e.Ask(c.Addr(away), "AUTH", "ann", "secret"); err == nil {
						t.Errorf("a removed user gets in after %s", time.Since(began))
					}
					_, err := e2e.Ask(c.Addr(away), "PING")
					return err
				})
			}
		})
	}
}
