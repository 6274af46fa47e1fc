package fsm

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/quorate/quorate/fsm/script"
	"github.com/quorate/quorate/rules"
)

// libraries holds the function libraries. They are replicated data: snapshots
// hold their code as an RDB file of Redis 7.0 does. Only writes change it.
type libraries struct {
	list      []library                   // as they came
	functions map[string]*script.Function // by name in lower case: any case calls them
}

// library is a function library with the functions that it has at the shard's feature level.
type library struct {
	*script.Library
	functions []*script.Function
}

// has reports whether there is a library with the name.
func (l *libraries) has(name string) bool {
	return slices.ContainsFunc(l.list, func(lib library) bool { return lib.Name == name })
}

// byName returns a function by its name in any case, or nil.
func (l *libraries) byName(name []byte) *script.Function {
	return l.functions[strings.ToLower(string(name))]
}

// collision returns the name of a function of lib that a library other than
// those of the same name has already.
func (l *libraries) collision(lib library) string {
	for _, f := range lib.functions {
		if other := l.functions[strings.ToLower(f.Name)]; other != nil && other.Library.Name != lib.Name {
			return f.Name
		}
	}
	return ""
}

// add enters a library, in place of one with its name.
func (l *libraries) add(lib library) {
	l.remove(lib.Name)
	l.push(lib)
}

// push appends a library whose name is new.
func (l *libraries) push(lib library) {
	l.list = append(l.list, lib)
	if l.functions == nil {
		l.functions = map[string]*script.Function{}
	}
	for _, f := range lib.functions {
		l.functions[strings.ToLower(f.Name)] = f
	}
}

// remove drops a library and reports whether it was there. It rebuilds the index, because after a
// change of engine two libraries can have a function of the same name.
func (l *libraries) remove(name string) bool {
	if !l.has(name) {
		return false
	}
	old := l.list
	*l = libraries{}
	for _, lib := range old {
		if lib.Name != name {
			l.push(lib)
		}
	}
	return true
}

// libraryLoad says how a library is loaded.
type libraryLoad struct {
	level    rules.Level // selects the engine that must accept the code
	stored   bool        // the code comes from a file or a dump, so the other engine may accept it instead
	replace  bool        // it may replace a library of the same name
	snapshot bool        // it comes from our own snapshot, in which the names of functions may collide
	log      func(level int, text string)
}

// load runs a library's code and adds it.
func (l *libraries) load(m *Machine, code string, how libraryLoad) (name string, err error) {
	loaded, err := script.NewLibrary(code)
	if err != nil {
		return "", err
	}
	if !how.replace && l.has(loaded.Name) {
		return "", errors.New("ERR Library '" + loaded.Name + "' already exists")
	}
	err, refusal := m.runLibrary(loaded, how)
	if refusal != nil || err != nil && !how.stored {
		return "", cmp.Or(refusal, err)
	}
	lib := m.Scripting.atLevel(loaded)
	if len(lib.functions) == 0 {
		return "", err
	}
	if name := l.collision(lib); name != "" && !how.snapshot {
		return "", errors.New("ERR Function " + name + " already exists")
	}
	l.add(lib)
	return lib.Name, nil
}

// fileLoad says how the libraries of an imported file are loaded at a level, where zero means any.
// While a server can still have nodes of an earlier release, the old engine must accept them.
func fileLoad(level rules.Level, replace bool) libraryLoad {
	if level == 0 || level.Has(rules.LuaEngine) {
		return libraryLoad{level: rules.Newest, stored: true, replace: replace}
	}
	return libraryLoad{level: rules.LuaEngine - 1, replace: replace}
}

// codes returns the code of all libraries.
func (l *libraries) codes() (codes []string) {
	for _, lib := range l.list {
		codes = append(codes, lib.Code)
	}
	return codes
}

// countFunctions brings the counters up to date.
func (sc *Scripting) countFunctions() {
	sc.m.Stats.Libraries.Store(int64(len(sc.m.libraries.list)))
	sc.m.Stats.Functions.Store(int64(len(sc.m.libraries.functions)))
}

// Functions returns how many libraries and functions there are.
func (sc *Scripting) Functions() (libraries, functions int) {
	return len(sc.m.libraries.list), len(sc.m.libraries.functions)
}

// FunctionBytes returns the bytes of the code of all libraries.
func (sc *Scripting) FunctionBytes() (bytes int) {
	for _, lib := range sc.m.libraries.list {
		bytes += len(lib.Code)
	}
	return bytes
}
