package config

import (
	"errors"
	"fmt"
	"slices"
)

// In a cluster a CONFIG SET of what holds on all nodes is checked and worded here (Draft), agreed on elsewhere, and put in force
// on each node (Adopt). At a start the values that were agreed on come before those of the file (Begin).

// Draft is a CONFIG SET that was checked and has had no effect.
type Draft struct {
	// Everywhere has the values of directives that hold on all nodes, by name and as CONFIG GET prints them.
	Everywhere map[string]string
	// Shared are the pairs that these come from, Own those about this node, as they were given.
	Shared, Own []string
}

// Draft checks a CONFIG SET as Set does, but for what only probes and hooks can check.
func (c *Config) Draft(args []string, local bool) (*Draft, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	next, assignments, err := c.nextLocked(args, local)
	if err != nil {
		return nil, err
	}
	if changed := changes(c.Current(), next, assignments); len(changed) > 0 {
		if err := next.validate(); err != nil {
			return nil, Refused(changed[0], err)
		}
		if err := c.hookedLocked(c.Current(), next, changed); err != nil {
			return nil, err
		}
	}
	d := &Draft{Everywhere: map[string]string{}}
	for _, a := range assignments {
		if a.d.everywhere() {
			d.Everywhere[a.d.name] = a.d.value.get(next)
			d.Shared = append(d.Shared, a.name, a.raw)
		} else {
			d.Own = append(d.Own, a.name, a.raw)
		}
	}
	return d, nil
}

// Adopt puts values in force that a cluster has agreed on. The hooks are asked as for Set, but for those of OnApplyLast: what
// can't go back on one node the cluster has agreed on as well. What can't be taken
// stays as it is: the errors are returned by name.
func (c *Config) Adopt(values map[string]string) map[string]error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.adoptLocked(values) == nil {
		return nil
	}
	refused := map[string]error{}
	for name, value := range values {
		if err := c.adoptLocked(map[string]string{name: value}); err != nil {
			refused[name] = err
		}
	}
	return refused
}

func (c *Config) adoptLocked(values map[string]string) error {
	old := c.Current()
	next, assignments, err := c.withLocked(values)
	if err != nil {
		return err
	}
	var changed []string
	for _, a := range assignments {
		if a.d.value.get(old) != a.d.value.get(next) {
			changed = append(changed, a.name)
		}
	}
	slices.Sort(changed)
	if len(changed) > 0 {
		if err := c.putLocked(old, next, changed, false); err != nil {
			return err
		}
	}
	c.nameLocked(assignments)
	return nil
}

var errNotEverywhere = errors.New("is not a cluster-wide directive")

// withLocked returns the present values with others in their place.
func (c *Config) withLocked(values map[string]string) (*Settings, []assignment, error) {
	next, assignments := c.Current().clone(), make([]assignment, 0, len(values))
	for name, value := range values {
		d := byName[name]
		if d == nil || !d.everywhere() {
			return nil, nil, fmt.Errorf("%s %w", name, errNotEverywhere)
		}
		if err := c.assignRaw(d, next, value); err != nil {
			return nil, nil, fmt.Errorf("%s: %w", name, err)
		}
		assignments = append(assignments, assignment{name, d, value})
	}
	return next, assignments, nil
}

// Overruled is a directive whose value in the configuration doesn't count.
type Overruled struct {
	Name, File, InForce string
	Default             bool // the file has the default, so perhaps no line
	Err                 error
}

// Begin puts values in the place of the file's at the start: no hook is called. It returns those that differ in the file, and, with
// an error, those that this build can't take.
func (c *Config) Begin(values map[string]string) (all []Overruled) {
	c.mu.Lock()
	defer c.mu.Unlock()
	file := c.Current()
	for _, name := range sortedNames {
		value, agreed := values[name]
		if !agreed {
			continue
		}
		d := byName[name]
		before := d.value.get(file)
		o := Overruled{Name: name, File: before, InForce: value, Default: before == d.value.get(c.defaults)}
		next, assignments, err := c.withLocked(map[string]string{name: value})
		if err != nil {
			o.InForce, o.Err = before, err
			all = append(all, o)
			continue
		}
		c.current.Store(next)
		c.nameLocked(assignments)
		if d.value.get(next) != before {
			all = append(all, o)
		}
	}
	return all
}

// Everywhere reports whether CONFIG SET of a directive holds on all nodes of a cluster.
func Everywhere(name string) bool {
	d := named(name)
	return d != nil && d.everywhere()
}
