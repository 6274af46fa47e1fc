package script

import (
	"errors"

	"github.com/quorate/quorate/fsm/luavm"
	"github.com/quorate/quorate/fsm/luavm/stdlib"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
)

// sandbox is a Lua state with Redis's globals, all of which are read-only. It serves either scripts
// or the functions of one library.
type sandbox struct {
	state *luavm.State
	libs  *stdlib.Libraries

	// The globals of scripts, of a library while it is loaded, and of its functions.
	scriptGlobals, loadGlobals, functionGlobals *luavm.Table

	callbacks map[string]*luavm.Function // of the library
	loading   *loading                   // nil unless the library's code is running

	// Of the current run.
	level  rules.Level
	host   Host
	proto  int // the RESP version of redis.call
	random rand48

	args    [][]byte // reused for the arguments of commands
	argText []byte
}

var (
	keyKeys   = luavm.Key("KEYS")
	keyArgv   = luavm.Key("ARGV")
	keyRedis  = luavm.Key("redis")
	keyErr    = luavm.Key("err")
	keySource = luavm.Key("source")
	keyLine   = luavm.Key("line")
)

// stepSeconds is the time by which each step advances os.clock. A real clock would differ between
// replicas.
const stepSeconds = 20e-9

func newSandbox() *sandbox {
	s := luavm.NewState()
	b := &sandbox{state: s, libs: stdlib.Open(s), scriptGlobals: s.Globals}
	stdlib.Register(s, s.Globals.Get(luavm.String("math")).Table(), []stdlib.Entry{
		{Name: "random", Function: b.mathRandom}, {Name: "randomseed", Function: b.mathRandomSeed},
	})
	os := s.NewTable(0, 1)
	os.SetField("clock", s.NewNative(func(s *luavm.State) int {
		return s.Return(luavm.Number(float64(s.StepsUsed()) * stepSeconds))
	}).Value())
	s.Globals.SetField("os", os.Value())
	b.functionGlobals, b.loadGlobals = clone(s, s.Globals), s.NewTable(0, 2)
	b.functionGlobals.SetField("_G", b.functionGlobals.Value())
	b.scriptGlobals.Set(keyKeys, luavm.Bool(false))
	b.scriptGlobals.Set(keyArgv, luavm.Bool(false))

	strict := s.NewTable(0, 1)
	strict.SetField("__index", s.NewNative(missingGlobal).Value())
	forScripts, forFunctions, forLoading := b.redisTables()
	forLoading.SetMetatable(strict)
	for _, x := range []struct{ globals, redis *luavm.Table }{
		{b.scriptGlobals, forScripts}, {b.functionGlobals, forFunctions}, {b.loadGlobals, forLoading},
	} {
		x.globals.SetField("redis", x.redis.Value())
		x.globals.SetField("server", x.redis.Value())
		x.globals.SetMetatable(strict)
		freeze(x.globals)
	}
	freeze(s.StringMetatable)
	s.End()
	return b
}

func clone(s *luavm.State, t *luavm.Table) *luavm.Table {
	copied := s.NewTable(0, 32)
	var c luavm.Cursor
	for key, value := t.Next(&c); !key.IsNil(); key, value = t.Next(&c) {
		copied.Set(key, value)
	}
	return copied
}

// freeze makes a table read-only, and all tables that can be reached from it.
func freeze(t *luavm.Table) {
	if t == nil || t.ReadOnly() {
		return
	}
	t.SetReadOnly()
	freeze(t.Metatable())
	var c luavm.Cursor
	for key, value := t.Next(&c); !key.IsNil(); key, value = t.Next(&c) {
		freeze(value.Table())
	}
}

// missingGlobal is the __index metamethod of the globals.
func missingGlobal(s *luavm.State) int {
	if s.Top() != 2 {
		s.Errorf("Wrong number of arguments to luaProtectedTableError")
	}
	name, ok := s.ToText(s.Arg(2))
	if !ok {
		s.Errorf("Second argument to luaProtectedTableError must be a string or number")
	}
	s.Errorf("Script attempted to access nonexistent global variable '%s'", luavm.CString(name))
	return 0
}

func (b *sandbox) runScript(p *luavm.Proto, sha string, c *Call, w *resp.Writer) (finished, reusable bool) {
	s := b.state
	s.Globals = b.scriptGlobals
	finished, reusable = b.run(sha, "@user_script", c, w, func() {
		s.Globals.Replace(keyKeys, b.list(c.Keys))
		s.Globals.Replace(keyArgv, b.list(c.Args))
		s.Push(s.NewChunk(p).Value())
	})
	s.Globals.Replace(keyKeys, luavm.Value{})
	s.Globals.Replace(keyArgv, luavm.Value{})
	return finished, reusable
}

func (b *sandbox) runFunction(name string, c *Call, w *resp.Writer) (finished, reusable bool) {
	s, f := b.state, b.callbacks[name]
	if f == nil {
		w.Error(errNoFunction)
		return true, true
	}
	s.Globals = b.functionGlobals
	return b.run(name, "@user_function", c, w, func() {
		s.Push(f.Value())
		s.Push(b.list(c.Keys))
		s.Push(b.list(c.Args))
	})
}

// errAbandoned aborts a run that the host has abandoned.
var errAbandoned = errors.New(Abandon)

// run calls the function that push puts on the stack with its arguments, and writes the reply.
func (b *sandbox) run(name, source string, c *Call, w *resp.Writer, push func()) (finished, reusable bool) {
	s, arena := b.state, arenas.take()
	if arena == nil {
		arena = new(luavm.Arena)
	}
	b.showVersion(c.Level)
	s.Begin(luavm.Script, c.limits(), arena)
	b.host, b.proto, b.random = c.Host, 2, rand48(c.Seed)

	failure := luavm.Try(func() {
		push()
		if err := s.ProtectedCall(s.Top()-1, b.locate); err != nil {
			panic(err)
		}
	})
	if c.Returned != nil {
		c.Returned()
	}
	finished = failure == nil || failure.Abort != errAbandoned
	if finished && (!w.Discard || w.Heard != nil) {
		b.writeOutcome(w, failure, name, source)
	}

	b.host = nil
	b.libs.Reset()
	reusable = !s.End()
	arena.Reset()
	arenas.put(arena)
	return finished, reusable
}

// locate is the error handler of a run. It turns the error into a table with its position.
func (b *sandbox) locate(raised luavm.Value) luavm.Value {
	s := b.state
	if raised.Table() == nil {
		text, _ := s.ToText(b.libs.ToString(s, raised))
		raised = b.errorTable("ERR " + text)
	}
	p, ok := s.Position(0)
	if p.Native {
		p, ok = s.Position(1)
	}
	if t := raised.Table(); ok && !t.ReadOnly() {
		t.Set(keySource, luavm.String(p.Source))
		t.Set(keyLine, luavm.Int(p.Line))
	}
	return raised
}

// list returns arguments as a table. Its strings share one allocation.
func (b *sandbox) list(args [][]byte) luavm.Value {
	t := b.state.NewList(len(args))
	b.state.SetStrings(t, args)
	return t.Value()
}
