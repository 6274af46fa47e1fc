package call

// A Family is a set of related commands, usually those of one data type. Each family is a package
// below fsm/commands.
type Family struct {
	Commands []*Command
}
