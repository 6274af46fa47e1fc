package arch

import (
	"go/ast"
	"slices"
	"strings"
	"testing"
)

// replyTests are the functions of fsm/legacy.go that recognize a status by the text of a reply.
var replyTests = strings.Fields("RunsAgain HasStrayed HasNoScript NeedsHold WantsOf WantsStart WasKilled IsPanicReply EndsAfter")

// TestRepliesDecideNothing checks that only the file which declares them uses them.
func TestRepliesDecideNothing(t *testing.T) {
	var users []string
	for _, dir := range packageDirs(t) {
		for _, f := range parsePackage(t, dir) {
			for n := range ast.Preorder(f) {
				if name, ok := n.(*ast.Ident); ok && slices.Contains(replyTests, name.Name) {
					users = append(users, dir)
					break
				}
			}
		}
	}
	if !slices.Equal(users, []string{"fsm"}) {
		t.Errorf("files in %v examine replies: only fsm/legacy.go may, and others must use Op.Result", users)
	}
}
