package config

import (
	"errors"
	"fmt"
	"maps"
	"slices"
)

// A CONFIG SET of a cluster-wide directive (see cluster_wide.go) has three stages. Draft validates
// and normalizes the values, the control group commits them, and Adopt applies them on each node.
// At startup, Begin overrides the configuration file with the committed values.

// Draft is a CONFIG SET that has been validated but not applied.
type Draft struct {
	// Everywhere maps the cluster-wide directives to their values, as CONFIG GET prints them.
	Everywhere map[string]string
	// Shared and Own are the cluster-wide and the node-local name-value pairs, with the values as
	// the client sent them.
	Shared, Own []string
}

// Draft validates a CONFIG SET like Set, but runs no probes or hooks and changes nothing.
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

// Adopt applies values that the cluster has committed. It runs the same hooks as Set, except that
// of OnApplyLast, because the cluster has already agreed on the irreversible part of the change.
//
// If the values cannot be applied together, it tries each separately, and then all but one.
// Directives that fail keep their values, and their errors are returned by name.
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
	if len(refused) <= 2 {
		return refused
	}
	// Directives that are valid only together must not stay blocked by an unrelated one.
	for culprit, err := range refused {
		others := maps.Clone(values)
		delete(others, culprit)
		if c.adoptLocked(others) == nil {
			return map[string]error{culprit: err}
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

var errNotClusterWide = errors.New("is not a cluster-wide directive")

// withLocked returns a copy of the current settings with the given cluster-wide values.
func (c *Config) withLocked(values map[string]string) (*Settings, []assignment, error) {
	next, assignments := c.Current().clone(), make([]assignment, 0, len(values))
	for name, value := range values {
		d := byName[name]
		if d == nil || !d.everywhere() {
			return nil, nil, fmt.Errorf("%s %w", name, errNotClusterWide)
		}
		if err := c.assignRaw(d, next, value); err != nil {
			return nil, nil, fmt.Errorf("%s: %w", name, err)
		}
		assignments = append(assignments, assignment{name, d, value})
	}
	return next, assignments, nil
}

// Overruled describes a directive whose value in the file conflicts with the cluster's. The
// cluster's value applies unless Err is set.
type Overruled struct {
	Name, File, InForce string
	Default             bool // File is the default, so the file may not mention the directive.
	Err                 error
}

// Begin overrides the file's values with the cluster's at startup, without running hooks. It
// returns the directives that differ, and those whose value this build rejects. It ignores unknown
// names.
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

// Everywhere reports whether a directive is cluster-wide, so that CONFIG SET changes it on all
// nodes.
func Everywhere(name string) bool {
	d := named(name)
	return d != nil && d.everywhere()
}
