// Package config manages the configuration of a node, modeled on Redis 7.0.
//
// One table defines all directives. [ParseArgs] and [Load] build a [Config] from the defaults, a
// file and the command line. [Config.Get], [Config.Set] and [Config.Rewrite] implement the CONFIG
// subcommands of the same names.
//
// The rest of the server reads typed values from [Settings]. A published Settings is immutable, so
// readers need no lock and never see half of a change:
//
//	s := cfg.Current() // one consistent set of values; keep it for one command, not longer
//	if len(arg) > int(s.ProtoMaxBulkLen) { ... }
//
// A component can observe changes with [Config.OnChange], and reject them with [Config.OnProbe] or
// [Config.OnApply].
package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/quorate/quorate/internal/simulated"
)

// Config is the live configuration of a node. All methods may be called
// concurrently; Current costs one atomic load.
type Config struct {
	// Fixed after Load.
	options  Options
	path     string // absolute path of the configuration file, "" if there is none
	defaults *Settings

	current atomic.Pointer[Settings]

	mu       simulated.Mutex // held while CONFIG SET or REWRITE runs; guards what follows
	hooks    []hook
	probes   []probe
	watchers []watcher
	named    map[*directive]bool // by CONFIG SET, of those with otherDefault
}

// Options is what the program passes to the package.
type Options struct {
	// Version is named in messages about errors in the file.
	Version string
	// Supported names directives that the table marks as not supported and
	// whose effect this program does have, for example "requirepass" once AUTH
	// works. Naming one that does not exist panics.
	Supported []string
	// Check says what is wrong with the last line of a directive that is about commands, user or
	// rename-command; nil: nothing ever is.
	Check func(name string, s *Settings) error
	// Sentinel: the process watches servers, and the lines "sentinel ..." say which.
	Sentinel bool
	// Isolated: something else decides who reaches the server, so protected-mode is off where nothing says otherwise, as long as
	// there is no password: with one it lets all clients try it, and keeps the pages for machines to users.
	Isolated bool

	files textReader // nil: use ReadText
}

type hook struct {
	names []string
	apply func(old, next *Settings) error
	rank  int // those of a higher one come later
}

type watcher struct {
	name string
	fn   func(*Settings)
}

// Current returns the values as of now. It never returns nil.
func (c *Config) Current() *Settings { return c.current.Load() }

// File returns the absolute path of the configuration file, "" if the server runs without one.
func (c *Config) File() string { return c.path }

// OnChange has fn called with the new values after CONFIG SET changed the named
// directive. Calls come one at a time, in the order of the changes, and before
// CONFIG SET returns; fn must be quick and must not call Set, Rewrite, OnChange
// or OnApply. An unknown name panics.
func (c *Config) OnChange(name string, fn func(*Settings)) {
	d := mustFind(name)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.watchers = append(c.watchers, watcher{d.name, fn})
}

// OnApply has apply called, once per CONFIG SET, when that would change one of
// the named directives, and before any reader sees the new values. An error
// refuses the whole CONFIG SET; its text reaches the client, so it should be
// Redis's ("Unable to listen on this port. Check server logs."). If a later
// hook refuses, apply is called again with the values exchanged to go back.
// The rules for OnChange hold here too.
func (c *Config) OnApply(apply func(old, next *Settings) error, names ...string) {
	c.addHook(0, apply, names)
}

// OnApplyLast is OnApply for what can't go back: apply is called when all others have agreed.
// It may be used once.
func (c *Config) OnApplyLast(apply func(old, next *Settings) error, names ...string) {
	c.addHook(1, apply, names)
}

func (c *Config) addHook(rank int, apply func(old, next *Settings) error, names []string) {
	canonical := make([]string, len(names))
	for i, name := range names {
		canonical[i] = mustFind(name).name
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.hooks = append(c.hooks, hook{canonical, apply, rank})
}

// allDirectives is all tables, byName finds an entry by its name or an alias, and
// byOtherName by a name that it has in other versions of Redis and in Valkey.
var allDirectives, byName, byOtherName = index()

func index() (all []*directive, names, others map[string]*directive) {
	names, others = make(map[string]*directive), make(map[string]*directive)
	for _, part := range [][]directive{table, ownTable, searchTable, ldapTable, archiveTable, regionsTable, linksTable, replicaTable, inertTable, redisTable, otherTable} {
		for i := range part {
			d := &part[i]
			all = append(all, d)
			for _, name := range append([]string{d.name}, d.aliases...) {
				if names[name] != nil {
					panic("config: directive " + name + " is in the table twice")
				}
				names[name] = d
			}
			for _, name := range d.others {
				others[name] = d
			}
		}
	}
	return all, names, others
}

// named finds the directive that has a name in lower case, here or in another version of Redis or Valkey, or returns nil.
func named(name string) *directive {
	if d := byName[name]; d != nil {
		return d
	}
	return byOtherName[name]
}

func mustFind(name string) *directive {
	d := byName[strings.ToLower(name)]
	if d == nil {
		panic("config: no directive " + name)
	}
	return d
}

// defaultSettings are the values before any file. The error is about the
// working directory, the default of dir; a bad default in the table panics.
func defaultSettings() (*Settings, error) {
	s := &Settings{inert: make(map[string]string), LogFormat: "legacy", LogTimes: "legacy"} // these two are foreign
	for _, d := range allDirectives {
		if d.flags&foreign != 0 {
			continue // they have no value
		}
		args, err := Split(d.def)
		if err == nil {
			err = d.value.set(s, args, true)
		}
		if err != nil && d.name == "dir" {
			return nil, fmt.Errorf("use the working directory: %w", err)
		}
		if err != nil {
			panic(fmt.Sprintf("config: default of %s: %v", d.name, err))
		}
	}
	s.savesSeen = false
	return s, nil
}

// assign parses args into s, refusing a value that has no effect here.
func (o *Options) assign(d *directive, s, defaults *Settings, args []string, loading bool) error {
	users, renames := s.Users, s.RenamedCommands
	if err := d.value.set(s, args, loading); err != nil {
		return err
	}
	if d.flags&checked != 0 && o.Check != nil {
		if err := o.Check(d.name, s); err != nil {
			s.Users, s.RenamedCommands = users, renames
			return err
		}
	}
	if d.flags&unsupported != 0 && !slices.Contains(o.Supported, d.name) && d.value.get(s) != d.value.get(defaults) {
		if def := d.value.get(defaults); def != "" {
			return fmt.Errorf("%s is not supported, only '%s' is accepted: %s", d.name, def, d.instead)
		}
		return notSupported(d.name, d.instead)
	}
	return nil
}

// notSupported is the error for a directive that can't be had here. instead says why, and
// what does its work.
func notSupported(name, instead string) error {
	return fmt.Errorf("%s is not supported: %s", name, instead)
}

// Info describes one directive, for documentation and help.
type Info struct {
	Name    string
	Aliases []string
	Default string // as in a file
	Doc     string
	Differs string // what is different from Redis, beyond Doc
	// Immutable: only file and command line set it.
	Immutable bool
	// Protected: CONFIG SET sets it only as enable-protected-configs allows.
	Protected bool
	// Everywhere: in a cluster CONFIG SET changes it on all nodes.
	Everywhere bool
	// Cosmetic: accepted for compatibility, without effect.
	Cosmetic bool
	// DefaultOnly: values other than the default are refused.
	DefaultOnly bool
	// Instead, of a directive that is refused: why, and what does its work.
	Instead string
	// Foreign: of another version of Redis or of Valkey, only for files.
	Foreign bool
}

// Describe returns all directives in the order of the table.
func (o *Options) Describe() []Info {
	out := make([]Info, 0, len(allDirectives))
	for _, d := range allDirectives {
		out = append(out, Info{
			Name: d.name, Aliases: slices.Clone(d.aliases), Default: d.def, Doc: d.doc, Differs: d.differs,
			Immutable:   d.flags&(immutable|lineOnly) != 0,
			Protected:   d.flags&protected != 0,
			Everywhere:  d.everywhere(),
			Cosmetic:    d.flags&cosmetic != 0,
			DefaultOnly: d.flags&unsupported != 0 && !slices.Contains(o.Supported, d.name),
			Instead:     d.instead,
			Foreign:     d.flags&foreign != 0,
		})
	}
	return out
}

// sortedNames are the names and aliases of all directives.
var sortedNames = slices.Sorted(maps.Keys(byName))

// Fit changes a directive at the start to what this machine allows, whatever the file says.
// No hook is called. An unknown name panics.
func (c *Config) Fit(name, value string) error {
	d := mustFind(name)
	c.mu.Lock()
	defer c.mu.Unlock()
	next := c.Current().clone()
	if err := d.value.set(next, []string{value}, false); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	c.current.Store(next)
	return nil
}
