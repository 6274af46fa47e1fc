package rules

import (
	"slices"
	"strings"
)

// A Module is a built-in feature that clients know as a Redis module. No code is ever loaded.
//
// The list is here instead of with the command families, because the manager also needs it and must
// not import the state machine.
type Module struct {
	Name     string // As in MODULE LIST.
	Title    string
	Version  int      // The release whose commands are implemented, as 10000*major + 100*minor + patch.
	Prefixes []string // Of its commands.
	// Categories lists the ACL category for each prefix, or is empty if the module has none.
	Categories []string
}

// Modules lists the built-in modules.
var Modules = []Module{
	{Name: "ReJSON", Title: "JSON", Version: 80800, Prefixes: []string{"JSON."}, Categories: []string{"json"}},
	{Name: "search", Title: "Search and query", Version: 21020, Prefixes: []string{"FT."}, Categories: []string{"search"}},
	{
		Name: "bf", Title: "Probabilistic", Version: 80800, Prefixes: []string{"BF.", "CF.", "CMS.", "TOPK.", "TDIGEST."},
		Categories: []string{"bloom", "cuckoo", "cms", "topk", "tdigest"},
	},
	{Name: "timeseries", Title: "Time series", Version: 80800, Prefixes: []string{"TS."}, Categories: []string{"timeseries"}},
	{Name: "vectorset", Title: "Vector sets", Version: 1, Prefixes: []string{"V"}},
}

// ModuleCategories returns the ACL categories of all built-in modules.
func ModuleCategories() (all []string) {
	for _, m := range Modules {
		all = append(all, m.Categories...)
	}
	return all
}

// ModuleNamed returns the built-in module with this name, ignoring case, or nil.
func ModuleNamed(name string) *Module {
	for i := range Modules {
		if strings.EqualFold(Modules[i].Name, name) {
			return &Modules[i]
		}
	}
	return nil
}

// Provides reports whether a command belongs to the module, ignoring case.
func (m *Module) Provides(command string) bool {
	command = strings.ToUpper(command)
	return slices.ContainsFunc(m.Prefixes, func(prefix string) bool { return strings.HasPrefix(command, prefix) })
}
