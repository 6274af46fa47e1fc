package rules

import "strings"

// A Module is a built-in feature that clients know as a Redis module. No code is ever loaded.
//
// The list is here instead of with the command families, because the manager also needs it and must
// not import the state machine.
type Module struct {
	Name     string // As in MODULE LIST.
	Title    string
	Version  int    // The release whose commands are implemented, as 10000*major + 100*minor + patch.
	Prefix   string // Of its commands.
	Category string // The ACL category of its commands.
}

// Modules lists the built-in modules.
var Modules = []Module{
	{Name: "ReJSON", Title: "JSON", Version: 80800, Prefix: "JSON.", Category: "json"},
	{Name: "search", Title: "Search and query", Version: 21020, Prefix: "FT.", Category: "search"},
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
	return strings.HasPrefix(strings.ToUpper(command), m.Prefix)
}
