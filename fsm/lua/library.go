package lua

import (
	"errors"
	"strings"
	"sync/atomic"

	glua "github.com/yuin/gopher-lua"

	"github.com/quorate/quorate/fsm/shebang"
	"github.com/quorate/quorate/resp"
)

// Library is a loaded library of functions. It is never changed.
type Library struct {
	Name      string
	Code      string // with its first line
	Functions []*Function
	proto     *glua.FunctionProto

	// stateless says that nothing that a call does is there for the next one,
	// so that an interpreter with the library in it can be used again.
	stateless bool
	loaded    [2]atomic.Pointer[env]
}

// Function is one that a library has registered.
type Function struct {
	Name        string
	Description string
	Described   bool
	Flags       Flags
	Library     *Library
	Wrote       atomic.Bool // Like Script.Wrote.
}

// LoadLibrary compiles a library and runs it, so that it registers its
// functions. Before that, allowed says whether there may be a library of the
// name. The error's text is the error reply. redis72 is as in a Call.
func (in *Interpreter) LoadLibrary(code string, redis72 bool, log func(level int, text string), allowed func(name string) error) (*Library, error) {
	name, skip, problem := shebang.Library(code)
	if problem != "" {
		return nil, errors.New("ERR " + problem)
	}
	l := &Library{Name: name, Code: code}
	if err := allowed(l.Name); err != nil {
		return nil, err
	}
	proto, err := compile(code[skip:], "user_function")
	if err != nil {
		return nil, errors.New("ERR Error compiling function: " + err.Error())
	}
	l.proto = proto
	e := in.pool.take()
	defer in.pool.give(e)
	defer e.end()
	e.begin(&Call{Host: loadHost{log}, Redis72: redis72})
	l.Functions, problem = e.load(l)
	switch {
	case problem != "":
		return nil, errors.New("ERR Error registering functions: " + problem)
	case len(l.Functions) == 0:
		return nil, errors.New("ERR No functions registered")
	}
	l.stateless = !e.dirty && e.stateless()
	e.callbacks = nil
	return l, nil
}

// loadHost is the host of a library that is being loaded: it can only log.
type loadHost struct{ log func(level int, text string) }

func (loadHost) Call([][]byte, int, int64) ([]byte, string) { return nil, "no script is running" }
func (loadHost) Cost([][]byte) int64                        { return 0 }
func (loadHost) Needs([][]byte) int64                       { return 0 }
func (loadHost) Known([][]byte) bool                        { return false }
func (loadHost) Permitted([][]byte) bool                    { return false }
func (h loadHost) Log(level int, text string) {
	if h.log != nil {
		h.log(level, text)
	}
}

// CallFunction runs a function and writes its reply; see Run.
func (in *Interpreter) CallFunction(f *Function, c *Call, w *resp.Writer) (finished bool) {
	lib := f.Library
	var e *env
	for i := range lib.loaded {
		if e = lib.loaded[i].Swap(nil); e != nil {
			break
		}
	}
	if e == nil {
		e = in.pool.take()
		e.begin(&Call{Host: loadHost{}, Redis72: true})
		if _, problem := e.load(lib); problem != "" {
			// It has been loaded before; only a run that costs more than it may
			// by a hair could get here.
			w.Error("ERR Error registering functions: " + problem)
			e.end()
			return true
		}
	}
	// Whether it had to be loaded first must make no difference.
	e.begin(c)
	e.useFunctions(e.runGlobals)
	e.L.Push(e.callbacks[f.Name])
	e.L.Push(e.list(c.Keys))
	e.L.Push(e.list(c.Args))
	finished = e.finish(2, "@user_function", f.Name, w)
	if lib.stateless && !e.dirty {
		for i := range lib.loaded {
			if lib.loaded[i].CompareAndSwap(nil, e) {
				return finished
			}
		}
	}
	e.callbacks = nil
	in.pool.give(e)
	return finished
}

// loading is a library that is being loaded.
type loading struct {
	lib       *Library
	functions []*Function
}

// load runs the library's chunk and returns what it has registered, with the
// callbacks in e, or an error.
func (e *env) load(lib *Library) (functions []*Function, problem string) {
	e.loading = &loading{lib: lib}
	e.callbacks = map[string]*glua.LFunction{}
	e.useFunctions(e.loadGlobals)
	defer func() { e.loading = nil }()
	f := e.L.NewFunctionFromProto(lib.proto)
	f.Env = e.functionEnv
	e.L.Push(f)
	if raised := e.call(e.L, 0, nil); raised != nil {
		if e.budget.Err() != nil {
			return nil, "ERR FUNCTION LOAD timeout"
		}
		if t, ok := raised.(*glua.LTable); ok {
			return nil, text(t.RawGetString("err"))
		}
		return nil, "ERR " + text(raised)
	}
	e.L.SetTop(0)
	return e.loading.functions, ""
}

// registerFunction implements redis.register_function(name, callback) and
// redis.register_function{function_name=..., callback=..., flags=..., description=...}.
func (e *env) registerFunction(L *glua.LState) int {
	if e.loading == nil {
		e.raise(L, "redis.register_function can only be called on FUNCTION LOAD command")
	}
	f := &Function{Library: e.loading.lib}
	var callback *glua.LFunction
	var problem string
	switch L.GetTop() {
	case 1:
		callback, problem = e.namedArguments(L.Get(1), f)
	case 2:
		name, fn := L.Get(1), L.Get(2)
		callback, _ = fn.(*glua.LFunction)
		switch {
		case !glua.LVCanConvToString(name):
			problem = "first argument to redis.register_function must be a string"
		case callback == nil:
			problem = "second argument to redis.register_function must be a function"
		}
		f.Name = text(name)
	default:
		problem = "wrong number of arguments to redis.register_function"
	}
	if problem == "" && !shebang.ValidName(f.Name) {
		problem = shebang.BadName
	}
	if problem == "" && e.callbacks[f.Name] != nil {
		problem = "Function already exists in the library"
	}
	if problem != "" {
		e.raise(L, problem)
	}
	e.budget.Grow(L, tableBytes)
	e.callbacks[f.Name] = callback
	e.loading.functions = append(e.loading.functions, f)
	return 0
}

func (e *env) namedArguments(v glua.LValue, f *Function) (callback *glua.LFunction, problem string) {
	t, ok := v.(*glua.LTable)
	if !ok {
		return nil, "calling redis.register_function with a single argument is only applicable to Lua table (representing named arguments)."
	}
	named := false
	e.eachPair(t, func(k, v glua.LValue) bool {
		if !glua.LVCanConvToString(k) {
			problem = "named argument key given to redis.register_function is not a string"
			return false
		}
		switch strings.ToLower(text(k)) {
		case "function_name":
			if !glua.LVCanConvToString(v) {
				problem = "function_name argument given to redis.register_function must be a string"
			}
			f.Name, named = text(v), true
		case "description":
			if !glua.LVCanConvToString(v) {
				problem = "description argument given to redis.register_function must be a string"
			}
			f.Description, f.Described = text(v), true
		case "callback":
			if callback, ok = v.(*glua.LFunction); !ok {
				problem = "callback argument given to redis.register_function must be a function"
			}
		case "flags":
			problem = readFlags(v, f)
		default:
			problem = "unknown argument given to redis.register_function"
		}
		return problem == ""
	})
	switch {
	case problem != "":
	case !named:
		problem = "redis.register_function must get a function name argument"
	case callback == nil:
		problem = "redis.register_function must get a callback argument"
	}
	return callback, problem
}

func readFlags(v glua.LValue, f *Function) (problem string) {
	t, ok := v.(*glua.LTable)
	if !ok {
		return "flags argument to redis.register_function must be a table representing function flags"
	}
	for i := 1; ; i++ {
		name := t.RawGetInt(i)
		if name == glua.LNil {
			return ""
		}
		flag, known := shebang.FlagNamed(strings.ToLower(text(name)))
		if !glua.LVCanConvToString(name) || !known {
			return "unknown flag given"
		}
		f.Flags |= flag
	}
}
