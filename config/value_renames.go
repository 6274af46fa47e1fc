package config

import (
	"errors"
	"slices"
	"strings"
)

// renamesValue is the rename-command directive: a command and its new name in each of any
// number of lines. Options.Check knows the commands.
type renamesValue struct{}

// maxRenames is more than there are commands.
const maxRenames = 1000

var errRenames = errors.New("too many rename-command lines")

func (renamesValue) set(s *Settings, args []string, _ bool) error {
	switch len(args) {
	case 0:
		return nil // the default
	case 2:
		if len(s.RenamedCommands) == maxRenames {
			return errRenames
		}
		s.RenamedCommands = append(slices.Clip(s.RenamedCommands), [2]string{args[0], args[1]})
		return nil
	}
	return errBadDirective
}

func (v renamesValue) get(s *Settings) string {
	return strings.Join(v.lines(s, "rename-command"), "\n")
}

func (renamesValue) lines(s *Settings, name string) []string {
	var out []string
	for _, r := range s.RenamedCommands {
		out = append(out, name+" "+quoteIfNeeded(r[0])+" "+quoteIfNeeded(r[1]))
	}
	return out
}
