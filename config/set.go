package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// ErrSyntax is returned by Set for an odd number of arguments.
var ErrSyntax = errors.New("syntax error")

var (
	errImmutable = errors.New("can't set immutable config")
	errProtected = errors.New("can't set protected config")
	errDuplicate = errors.New("duplicate parameter")
	errNoHook    = errors.New("can't be changed while the server runs")
)

// assignment is one pair of a CONFIG SET.
type assignment struct {
	name string // as in the table: lower case, name or alias
	d    *directive
	raw  string
}

// Set implements CONFIG SET name value [name value ...]: all pairs or none.
// local says that the client is connected over a loopback address. Errors have
// Redis's text without the leading "ERR ".
//
// Source: Redis 7.0 docs for CONFIG SET. The order of the checks is Redis's
// too: first names, flags and duplicates of all pairs, then the values, then
// the probes and hooks. So is the spelling of the name in an error: as typed in the first
// phase, as in the table later.
func (c *Config) Set(args []string, local bool) error {
	if err := c.Probe(args, local); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.Current()
	next, assignments, err := c.nextLocked(args, local)
	if err != nil {
		return err
	}
	changed := changes(old, next, assignments)
	if len(changed) == 0 {
		c.nameLocked(assignments)
		return nil
	}
	if err := c.putLocked(old, next, changed, true); err != nil {
		return err
	}
	c.nameLocked(assignments)
	return nil
}

// nextLocked returns what a CONFIG SET would make of the present values.
func (c *Config) nextLocked(args []string, local bool) (*Settings, []assignment, error) {
	if len(args) == 0 || len(args)%2 != 0 {
		return nil, nil, ErrSyntax
	}
	assignments, err := checkNames(args, c.Current(), local)
	if err != nil {
		return nil, nil, err
	}
	next := c.Current().clone()
	for _, a := range assignments {
		if err := c.assignRaw(a.d, next, a.raw); err != nil {
			return nil, nil, Refused(a.name, err)
		}
	}
	return next, assignments, nil
}

// assignRaw parses a value as CONFIG SET takes it.
func (c *Config) assignRaw(d *directive, next *Settings, raw string) error {
	words := []string{raw}
	switch {
	case d.flags&quoted != 0:
		var err error
		if words, err = Split(raw); err != nil {
			return err
		}
	case d.flags&multi != 0:
		words = splitSet(raw)
	}
	return c.options.assign(d, next, c.defaults, words, false)
}

// changes returns the names of the directives that a CONFIG SET changes, or has applied anyway.
func changes(old, next *Settings, assignments []assignment) (changed []string) {
	for _, a := range assignments {
		if (a.d.value.get(old) != a.d.value.get(next) || a.d.flags&alwaysApplied != 0) && !slices.Contains(changed, a.d.name) {
			changed = append(changed, a.d.name)
		}
	}
	return changed
}

// putLocked puts values in force, if all hooks agree, and calls who watches. Without last those of OnApplyLast aren't asked.
func (c *Config) putLocked(old, next *Settings, changed []string, last bool) error {
	if err := next.validate(); err != nil {
		return Refused(changed[0], err)
	}
	if err := c.applyLocked(old, next, changed, last); err != nil {
		return err
	}
	c.current.Store(next)
	for _, w := range c.watchers {
		if slices.Contains(changed, w.name) {
			w.fn(next)
		}
	}
	return nil
}

// nameLocked notes what Rewrite has to write even if it is the default.
func (c *Config) nameLocked(assignments []assignment) {
	for _, a := range assignments {
		if a.d.flags&otherDefault != 0 {
			if c.named == nil {
				c.named = map[*directive]bool{}
			}
			c.named[a.d] = true
		}
	}
}

func checkNames(args []string, s *Settings, local bool) ([]assignment, error) {
	protectedAllowed := s.EnableProtectedConfigs == "yes" || s.EnableProtectedConfigs == "local" && local
	assignments := make([]assignment, 0, len(args)/2)
	seen := make(map[string]bool)
	for i := 0; i < len(args); i += 2 {
		name := strings.ToLower(args[i])
		d := named(name)
		switch {
		case d == nil, d.flags&lineOnly != 0:
			name, _, _ := strings.Cut(args[i], "\x00") // Redis prints it so
			return nil, fmt.Errorf("Unknown option or number of arguments for CONFIG SET - '%s'", name)
		case d.flags&immutable != 0 && !(ownDirective(name) && d.value.get(s) == args[i+1]):
			return nil, Refused(args[i], errImmutable)
		case d.flags&protected != 0 && !protectedAllowed:
			return nil, Refused(args[i], errProtected)
		case seen[name]: // a name and its alias are two names to Redis: the last wins
			return nil, Refused(args[i], errDuplicate)
		}
		seen[name] = true
		assignments = append(assignments, assignment{name, d, args[i+1]})
	}
	return assignments, nil
}

// ownDirective distinguishes directives that can't be set in Redis either from
// those that are only here. A client that sets back all that CONFIG GET * shows
// knows the former, but not these.
func ownDirective(name string) bool { return strings.HasPrefix(name, "quorate-") }

// splitSet cuts the value of a directive with several arguments. Unlike in a
// file, single spaces separate and quotes mean nothing.
func splitSet(raw string) []string {
	if raw == "" {
		return []string{""}
	}
	return strings.Split(raw, " ")
}

// hookedLocked returns an error if one of the directives can't be changed for want of a hook
// or a probe.
func (c *Config) hookedLocked(old, next *Settings, changed []string) error {
	for _, name := range changed {
		hooked := func(h hook) bool { return slices.Contains(h.names, name) }
		probed := slices.ContainsFunc(c.probes, func(p probe) bool { return p.covers(name) })
		d := byName[name]
		if d.flags&needsHook != 0 && d.value.get(old) != d.value.get(next) && !probed && !slices.ContainsFunc(c.hooks, hooked) {
			return Refused(name, errNoHook)
		}
	}
	return nil
}

// applyLocked asks the hooks, and on a refusal takes those back that agreed.
func (c *Config) applyLocked(old, next *Settings, changed []string, last bool) error {
	watched := func(h hook) (name string) {
		for _, name := range changed {
			if slices.Contains(h.names, name) {
				return name
			}
		}
		return ""
	}
	if err := c.hookedLocked(old, next, changed); err != nil {
		return err
	}
	hooks := slices.Clone(c.hooks)
	if !last {
		hooks = slices.DeleteFunc(hooks, func(h hook) bool { return h.rank > 0 })
	}
	slices.SortStableFunc(hooks, func(a, b hook) int { return a.rank - b.rank })
	for i, h := range hooks {
		name := watched(h)
		if name == "" {
			continue
		}
		err := h.apply(old, next)
		if err == nil {
			continue
		}
		for _, done := range slices.Backward(hooks[:i]) {
			if watched(done) == "" {
				continue
			}
			if undo := done.apply(next, old); undo != nil {
				err = fmt.Errorf("%w; restoring the previous value also failed: %w", err, undo)
			}
		}
		return Refused(name, err)
	}
	return nil
}

// Refused returns the error of a CONFIG SET that failed because of a directive.
func Refused(name string, err error) error {
	return fmt.Errorf("CONFIG SET failed (possibly related to argument '%s') - %w", name, err)
}
