package call

import (
	"strings"

	"github.com/quorate/quorate/rules"
)

// This file checks whether a command and its options may be used yet. During a rolling upgrade, an
// older node could not apply a log entry with a newer command. Each new command or option therefore
// has a feature level (package rules), and is refused until the server has reached that level.

// Option describes a command option that requires a feature level.
type Option struct {
	Word  string // The keyword, in upper case.
	From  int    // Its first possible index. Earlier arguments are keys or values.
	Level rules.Level

	// In reports whether args use the option. Set it if a key or value after From could equal Word,
	// or if the option has no keyword. If it is nil, any occurrence of Word counts.
	In func(args [][]byte) bool
	// End returns the index at which the options end. Set it if arbitrary values follow them.
	End func(args [][]byte) int
}

// CheckLevel returns a *rules.NeededError if the command, or an option in args, needs a feature
// level above at. name is the command's name in the error.
func (c *Command) CheckLevel(name string, args [][]byte, at rules.Level) error {
	if c.Level > at {
		return &rules.NeededError{What: name, Level: c.Level, Now: at}
	}
	if o := c.LaterOption(args, at); o != nil {
		return &rules.NeededError{What: name + " with " + o.Word, Level: o.Level, Now: at}
	}
	return nil
}

// LaterThan reports whether CheckLevel can fail at the given level. It is a fast path, because
// every command is checked.
func (c *Command) LaterThan(at rules.Level) bool {
	return at < rules.Newest && (c.Level > rules.First || c.Options != nil)
}

// LaterOption returns an option in args that needs a feature level above at, or nil.
func (c *Command) LaterOption(args [][]byte, at rules.Level) *Option {
	if at >= rules.Newest {
		return nil
	}
	for i := range c.Options {
		if o := &c.Options[i]; o.Level > at && o.in(args) {
			return o
		}
	}
	return nil
}

func (o *Option) in(args [][]byte) bool {
	if o.In != nil {
		return o.In(args)
	}
	end := len(args)
	if o.End != nil {
		end = min(end, o.End(args))
	}
	for j := o.From; j < end; j++ {
		if len(args[j]) == len(o.Word) && strings.EqualFold(string(args[j]), o.Word) {
			return true
		}
	}
	return false
}
