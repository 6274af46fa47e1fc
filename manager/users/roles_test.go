package users

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/manager/state"
)

// keyPatterns is a cluster whose servers accept only key patterns as ACL rules.
type keyPatterns struct{ *fake }

func (keyPatterns) Command(_ context.Context, _ *state.State, _ *state.Database, _ *state.Member, commands ...[]any) ([]string, error) {
	for _, word := range commands[0][4:] {
		if !strings.HasPrefix(word.(string), "~") {
			return nil, fmt.Errorf("ERR Error in ACL SETUSER modifier '%s': Syntax error", word)
		}
	}
	return nil, nil
}

// TestRuleWithMarker checks that an invalid word is not mistaken for invalidRule.
func TestRuleWithMarker(t *testing.T) {
	e := Editor{Cluster: keyPatterns{newFake(t)}}
	for rule, want := range map[string]bool{"~a": true, "~a.b ~'.'": true, "~a .": false, ".. .": false, "a'.'": false} {
		if err := e.validateRule(t.Context(), rule); (err == nil) != want {
			t.Errorf("%s: %v", rule, err)
		}
	}
}
