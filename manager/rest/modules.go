package rest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/quorate/quorate/rules"
)

// Every database has all built-in modules, so module_list is validated but not stored. It reads
// back empty, as in earlier releases. A module's name is also its ID, which therefore stays valid
// across upgrades.

// databaseModule is an element of module_list.
type databaseModule struct {
	Name    string `json:"module_name"`
	ID      string `json:"module_id"`
	Args    string `json:"module_args"`
	Version string `json:"semantic_version"`
}

func semanticVersion(m rules.Module) string {
	return fmt.Sprintf("%d.%d.%d", m.Version/10000, m.Version/100%100, m.Version%100)
}

func listModules(*request) (any, error) {
	var all []any
	for _, m := range rules.Modules {
		all = append(all, map[string]any{
			"uid": m.Name, "module_name": m.Name, "display_name": m.Title, "version": m.Version,
			"semantic_version": semanticVersion(m), "is_bundled": true, "command_line_args": "",
		})
	}
	return all, nil
}

func readModules(_ *draft, text json.RawMessage) error {
	var wanted []databaseModule
	if err := unmarshal(text, &wanted); err != nil {
		return err
	}
	for _, m := range wanted {
		name := cmp.Or(m.Name, m.ID)
		if rules.ModuleNamed(name) == nil {
			return fmt.Errorf("the module %.40q is not supported; GET /v1/modules lists the built-in modules", name)
		}
		if strings.TrimSpace(m.Args) != "" {
			return fmt.Errorf("module_args %.40q is not supported; leave it empty", m.Args)
		}
	}
	return nil
}
