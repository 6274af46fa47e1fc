package script

import (
	"cmp"
	"errors"
	"sync/atomic"

	"github.com/quorate/quorate/fsm/luavm"
	"github.com/quorate/quorate/fsm/shebang"
	"github.com/quorate/quorate/rules"
)

// This file loads the libraries of FUNCTION LOAD. It runs a library's code in a sandbox (an
// isolated Lua state) to learn which functions it registers. There are two Lua engines, and the
// feature level of each log entry selects one, so that old entries keep their effect. A library is
// therefore loaded separately for each engine, when that engine first needs it.

// Library is a function library. It is safe for concurrent use.
type Library struct {
	Name         string
	Code         string // including the "#!" line
	Queries      bool   // NamesQuery of Code
	CompileBytes int64  // see luavm.CompileBytes
	MostBytes    int64  // if set before the first Load, it limits what the code may allocate

	source  string // Code without the "#!" line
	current lazy[*program]
	legacy  lazy[legacyLibrary]
}

// Function is a function of a library.
type Function struct {
	*Registration
	Library *Library
}

// Registration is what a library's code has said about one of its functions.
type Registration struct {
	Name        string
	Description string
	Described   bool
	Flags       shebang.Flags
	Wrote       atomic.Bool // like Script.Wrote
}

// program is a library that the current engine has loaded.
type program struct {
	proto     *luavm.Proto
	functions []*Registration
	idle      pool[sandbox] // sandboxes that have the library loaded, as its code has left it
	bytes     int64         // what the code allocates
	turns     chan struct{} // one element for each running call; nil if the state is small
}

// largeState is the size from which a library's state exists at most stateCopies times. Each concurrent
// call needs its own copy, and a large one is too slow to build for one call.
const largeState, stateCopies = 128 << 10, 2

// ErrLibraryMemory means that a library's code has exceeded Library.MostBytes.
var ErrLibraryMemory = errors.New("OOM the library's code needs too much memory")

// StateBytes estimates the memory for the variables of a library that the current engine has loaded.
func (lib *Library) StateBytes() int64 {
	const emptySandbox = 48 << 10
	if o := lib.current.done.Load(); o != nil && o.err == nil {
		return stateCopies * (emptySandbox + o.value.bytes)
	}
	return 0
}

// NewLibrary returns a library without compiling it. The text of the error is the error reply.
func NewLibrary(code string) (*Library, error) {
	name, skip, problem := shebang.Library(code)
	if problem != "" {
		return nil, errors.New("ERR " + problem)
	}
	return &Library{Name: name, Code: code, Queries: NamesQuery(code), CompileBytes: luavm.CompileBytes(code[skip:]), source: code[skip:]}, nil
}

// Load returns the functions that a library registers in the engine of a level. The first call for
// an engine runs the library's code, which may write to log. The text of the error is the error
// reply.
func (in *Interpreter) Load(lib *Library, level rules.Level, log func(level int, text string)) ([]*Function, error) {
	if !level.Has(rules.LuaEngine) {
		old, err := in.loadLegacy(lib, level, log)
		return lib.functions(old.functions), err
	}
	p, err := in.load(lib, log)
	if err != nil {
		return nil, err
	}
	return lib.functions(p.functions), nil
}

func (lib *Library) functions(registered []*Registration) (all []*Function) {
	for _, r := range registered {
		all = append(all, &Function{r, lib})
	}
	return all
}

// Functions is Load for a library that is already stored. If only the other engine can load it,
// Functions returns that engine's functions along with the error, so that the library stays visible
// and calls to it report the error.
func (in *Interpreter) Functions(lib *Library, level rules.Level) ([]*Function, error) {
	level = max(level, rules.LuaEngine-1) // a stored library may use all that its engine offers
	functions, err := in.Load(lib, level, nil)
	if err != nil {
		other := rules.LuaEngine
		if level.Has(rules.LuaEngine) {
			other--
		}
		functions, _ = in.Load(lib, other, nil) // none if that fails too
	}
	return functions, err
}

func (in *Interpreter) load(lib *Library, log func(int, string)) (*program, error) {
	return lib.current.get(func() (*program, error) {
		proto, err := luavm.Compile(lib.source, "@user_function")
		if err != nil {
			return nil, errors.New("ERR Error compiling function: " + err.Error())
		}
		box := newSandbox()
		functions, err := box.load(proto, min(cmp.Or(lib.MostBytes, loadBytes), loadBytes), log)
		if err != nil {
			return nil, err
		}
		p := &program{proto: proto, functions: functions, bytes: box.state.BytesUsed()}
		if p.bytes >= largeState {
			p.turns = make(chan struct{}, stateCopies)
		}
		p.idle.put(box)
		return p, nil
	})
}
