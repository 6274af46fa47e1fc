package call

import (
	"strings"

	"github.com/quorate/quorate/rules"
)

// Option is a word that a command takes as an option from a feature level on.
type Option struct {
	Word  string // upper case
	From  int    // the first argument that can be it: what stands before is a key or a value
	Level rules.Level

	// In reports whether args have the option, for one whose word can also be a key or a value behind From, or that is no word;
	// nil: the word is enough.
	In func(args [][]byte) bool
	// End returns the argument behind the last one that can be it, where others follow that can be any word; nil: none do.
	End func(args [][]byte) int
}

// CheckLevel returns a *rules.NeededError if the command, or one of its options among args, needs a higher feature level
// than at. name is what the error calls the command.
func (c *Command) CheckLevel(name string, args [][]byte, at rules.Level) error {
	if c.Level > at {
		return &rules.NeededError{What: name, Level: c.Level, Now: at}
	}
	if o := c.LaterOption(args, at); o != nil {
		return &rules.NeededError{What: name + " with " + o.Word, Level: o.Level, Now: at}
	}
	return nil
}

// LaterThan reports whether CheckLevel can return an error at a level. All commands are checked, so the usual answer costs nothing.
func (c *Command) LaterThan(at rules.Level) bool {
	return at < rules.Newest && (c.Level > rules.First || c.Options != nil)
}

// LaterOption returns an option among args that isn't known yet at a level, or nil.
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
