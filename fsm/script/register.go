package script

import (
	"errors"
	"strings"

	"github.com/quorate/quorate/fsm/luavm"
	"github.com/quorate/quorate/fsm/shebang"
)

// loading collects the functions of a library while its code runs.
type loading struct {
	functions []*Registration
	log       func(level int, text string)
}

// load runs a library's code in a new sandbox, and returns the functions that it registers.
func (b *sandbox) load(p *luavm.Proto, bytes int64, log func(int, string)) ([]*Registration, error) {
	s, l := b.state, &loading{log: log}
	b.loading, b.callbacks, s.Globals = l, map[string]*luavm.Function{}, b.loadGlobals
	s.Begin(luavm.Library, luavm.Limits{Steps: loadSteps, Bytes: bytes}, nil)
	s.Push(s.NewChunk(p).Value())
	if err := s.ProtectedCall(0, nil); err != nil {
		if bytes < loadBytes && errors.Is(err.Abort, luavm.ErrMemory) {
			return nil, ErrLibraryMemory
		}
		message, _ := err.Value.Text()
		if message = "ERR " + message; err.Abort != nil {
			message = "ERR FUNCTION LOAD timeout"
		} else if t := err.Value.Table(); t != nil {
			message, _ = t.Get(keyErr).Text()
		}
		return nil, errors.New("ERR Error registering functions: " + message)
	}
	s.End()
	if b.loading = nil; len(l.functions) == 0 {
		return nil, errors.New("ERR No functions registered")
	}
	return l.functions, nil
}

// registerFunction implements redis.register_function, with positional or named arguments.
func (b *sandbox) registerFunction(s *luavm.State) int {
	if b.loading == nil {
		b.raise("redis.register_function can only be called on FUNCTION LOAD command")
	}
	f := new(Registration)
	var callback *luavm.Function
	switch s.Top() {
	case 1:
		callback = b.namedArguments(s.Arg(1).Table(), f)
	case 2:
		f.Name = b.textOr(s.Arg(1), "first argument to redis.register_function must be a string")
		if callback = s.Arg(2).Function(); callback == nil {
			b.raise("second argument to redis.register_function must be a function")
		}
	default:
		b.raise("wrong number of arguments to redis.register_function")
	}
	if !shebang.ValidName(f.Name) {
		b.raise(shebang.BadName)
	}
	if b.callbacks[f.Name] != nil {
		b.raise("Function already exists in the library")
	}
	s.Allocate(160)
	b.callbacks[f.Name] = callback
	b.loading.functions = append(b.loading.functions, f)
	return 0
}

// textOr returns a string or a number as text, or raises the given error.
func (b *sandbox) textOr(v luavm.Value, problem string) string {
	text, ok := b.state.ToText(v)
	if !ok {
		b.raise(problem)
	}
	b.state.SpendBytes(len(text))
	return text
}

func (b *sandbox) namedArguments(t *luavm.Table, f *Registration) (callback *luavm.Function) {
	if t == nil {
		b.raise("calling redis.register_function with a single argument is only applicable to Lua table (representing named arguments).")
	}
	named := false
	var c luavm.Cursor
	for key, v := t.Next(&c); !key.IsNil(); key, v = t.Next(&c) {
		b.state.Spend(1)
		switch strings.ToLower(b.textOr(key, "named argument key given to redis.register_function is not a string")) {
		case "function_name":
			f.Name, named = b.textOr(v, "function_name argument given to redis.register_function must be a string"), true
		case "description":
			f.Description = b.textOr(v, "description argument given to redis.register_function must be a string")
			f.Described = true
		case "callback":
			if callback = v.Function(); callback == nil {
				b.raise("callback argument given to redis.register_function must be a function")
			}
		case "flags":
			f.Flags |= b.flags(v.Table())
		default:
			b.raise("unknown argument given to redis.register_function")
		}
	}
	if !named {
		b.raise("redis.register_function must get a function name argument")
	}
	if callback == nil {
		b.raise("redis.register_function must get a callback argument")
	}
	return callback
}

func (b *sandbox) flags(t *luavm.Table) (flags shebang.Flags) {
	const unknown = "unknown flag given"
	if t == nil {
		b.raise("flags argument to redis.register_function must be a table representing function flags")
	}
	for i := 1; !t.GetInt(i).IsNil(); i++ {
		b.state.Spend(1)
		flag, known := shebang.FlagNamed(strings.ToLower(b.textOr(t.GetInt(i), unknown)))
		if !known {
			b.raise(unknown)
		}
		flags |= flag
	}
	return flags
}
