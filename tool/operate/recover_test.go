package operate

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/node"
)

// TestMayRecover: nothing is done while one of the groups may come back, or would lose all its keys unasked.
func TestMayRecover(t *testing.T) {
	left := node.LostGroup{Group: 1, Node: "a"}
	for _, x := range []struct {
		lost  []node.LostGroup
		empty bool
		want  string
	}{
		{[]node.LostGroup{left}, false, ""},
		{[]node.LostGroup{left, {Group: 2, Node: "b", Reason: "b is loading"}}, true, "shard 2 may regain its majority: b is loading"},
		{[]node.LostGroup{left, {Group: 3}}, false, "--empty"},
		{[]node.LostGroup{left, {Group: 3}}, true, ""},
	} {
		if err := mayRecover(x.lost, x.empty); (err == nil) != (x.want == "") || err != nil && !strings.Contains(err.Error(), x.want) {
			t.Errorf("%+v, %v: %v", x.lost, x.empty, err)
		}
	}
}
