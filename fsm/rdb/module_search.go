package rdb

import (
	"slices"
	"strings"
)

// WithoutSearch returns the list without the module types of Redis's query engine. The list names
// the modules whose data in an RDB file was skipped. A server that replicates from Redis can ask it
// for the definitions of its search indexes instead, and then need not warn about these modules.
func (m Modules) WithoutSearch() Modules {
	search := func(name string) bool { return name == "ft_index0" || name == "scdtype00" }
	return Modules(strings.Join(slices.DeleteFunc(strings.Split(string(m), ", "), search), ", "))
}
