package operate

import (
	"fmt"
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

// TestRecoverAll uses the empty list of shards that the command line passes for --all.
func TestRecoverAll(t *testing.T) {
	c, _ := (&stating{}).cluster(t)
	c.known = []string{serving(t, func(request string) string {
		text := "{}"
		if strings.Contains(request, "RECOVER") {
			text = `[{"group":2}]`
		}
		return fmt.Sprintf("$%d\r\n%s\r\n", len(text), text)
	})}
	if lost, err := c.lostGroups(t.Context(), RecoverOptions{Groups: []string{}}); err != nil || len(lost) != 1 {
		t.Errorf("selected %v, %v", lost, err)
	}
}
