package call

import "github.com/quorate/quorate/fsm/keyspace"

// A Family is a set of related commands, usually those of one data type. Each family is a package
// below fsm/commands.
type Family struct {
	Commands []*Command
	Types    []*keyspace.ObjectType // The value types that the family adds.

	// Relink is required if a type implements keyspace.Pinned. RENAME calls it before it moves a value
	// with links. It updates and propagates those links, or writes an error and returns false.
	Relink func(c *WriteCall, from, to []byte) bool
}
