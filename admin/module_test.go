package admin

import (
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/security"
	"github.com/quorate/quorate/transport"
)

// TestModuleCategories checks that each module's ACL category has exactly its commands, and that
// ACL LIST names the category instead of each command.
func TestModuleCategories(t *testing.T) {
	table := transport.NewTable((&Admin{}).Commands()...)
	users := security.NewUsers(transport.SecurityCommands(table))
	prefixes := map[string]string{}
	for _, m := range rules.Modules {
		for i, category := range m.Categories {
			prefixes[category] = m.Prefixes[i]
		}
	}
	for category, prefix := range prefixes {
		for _, n := range table.All() {
			if names := n.Spec.Categories().Names(); slices.Contains(names, category) != strings.HasPrefix(n.Spec.Name, prefix) {
				t.Errorf("%s has the categories %v", n.Spec.Name, names)
			}
		}
		for _, rule := range []string{"-@all +@" + category, "+@all -@" + category} {
			if _, err := users.Set("u", strings.Fields(rule)); err != nil {
				t.Fatal(err)
			}
			if line := users.Find("u").Line(); !strings.HasSuffix(line, rule) {
				t.Errorf("%s is listed as %s", rule, line)
			}
		}
	}
}
