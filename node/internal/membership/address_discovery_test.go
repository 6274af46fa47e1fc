package membership

import (
	"testing"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
)

// TestWhereFound checks that an address is used only if the node has responded there, and that a
// working address is given up only for one that the same process advertises.
func TestWhereFound(t *testing.T) {
	t.Parallel()
	type answers = map[string]core.Hello
	node := core.Hello{Node: "a", Process: "1", Self: &slots.Node{Host: "new", PeerPort: 1}}
	for name, c := range map[string]struct {
		answers answers
		want    string
	}{
		"silent":                         {nil, ""},
		"address taken":                  {answers{"old:1": {Node: "b"}}, ""},
		"moved":                          {answers{"old:1": {Node: "b"}, "new:1": node}, "new:1"},
		"advertised address works":       {answers{"old:1": node, "new:1": node}, "new:1"},
		"advertised address is silent":   {answers{"old:1": node, "alias:1": node}, "old:1"},
		"advertised address has a clone": {answers{"old:1": node, "new:1": {Node: "a", Process: "2"}}, "old:1"},
		"early release":                  {answers{"old:1": {Node: "a"}, "new:1": {Node: "a"}}, "old:1"},
	} {
		if got := whereFound(c.answers, "a", "old:1"); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
