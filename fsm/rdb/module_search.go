package rdb

import (
	"slices"
	"strings"
)

// WithoutSearch returns the list without the module types of Redis's query engine.
func (m Modules) WithoutSearch() Modules {
	search := func(name string) bool { return name == "ft_index0" || name == "scdtype00" }
	return Modules(strings.Join(slices.DeleteFunc(strings.Split(string(m), ", "), search), ", "))
}
