package config

import "slices"

// A probe tests whether a value works at present, for example whether a location can be written.
// It protects the user from a mistake in CONFIG SET, and nothing else depends on it. A hook of
// OnApply could do the same, but it holds the lock, so a slow one delays all other changes, and it
// also runs in Adopt, so a passing failure would keep a node from a value that its cluster uses.

// probe is a function that OnProbe has registered, with the directives that it is about.
type probe struct {
	names []string
	run   func(old, next *Settings) error
}

// OnProbe registers run to be called before a CONFIG SET changes one of the named directives. An
// error rejects the whole command. run may be slow, may be called concurrently, and must not apply
// anything: use OnChange for that. Adopt does not call it.
func (c *Config) OnProbe(run func(old, next *Settings) error, names ...string) {
	p := probe{run: run}
	for _, name := range names {
		p.names = append(p.names, mustFind(name).name)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.probes = append(c.probes, p)
}

// Probe runs the probes for the directives that a CONFIG SET would change. It changes nothing.
func (c *Config) Probe(args []string, local bool) error {
	c.mu.Lock()
	old, probes := c.Current(), c.probes
	next, assignments, err := c.nextLocked(args, local)
	c.mu.Unlock()
	if err != nil {
		return err
	}
	changed := changes(old, next, assignments)
	for _, p := range probes {
		if i := slices.IndexFunc(changed, p.covers); i >= 0 {
			if err := p.run(old, next); err != nil {
				return Refused(changed[i], err)
			}
		}
	}
	return nil
}

func (p probe) covers(name string) bool { return slices.Contains(p.names, name) }
