package script

import (
	"cmp"
	"sync/atomic"

	"github.com/quorate/quorate/fsm/luavm"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
)

// This file is the entry point for running Lua scripts (EVAL) and functions (FCALL). Every replica
// runs those that write, so a run must be deterministic: it gets its random seed from the caller,
// and is limited by counted steps and bytes instead of time. It uses a sandbox, an isolated Lua
// state from a pool. Log entries of an older feature level (Call.Level) use the old engine instead
// (legacy.go).

// Host runs the commands of a script.
type Host interface {
	// Call runs a command. It returns the reply in the given RESP version, or the reason why the
	// script may not run it. The arguments and the reply are valid until the next call. If the reply
	// would be longer than room bytes, the reason may be TooLong.
	Call(args [][]byte, proto int, room int64) (reply []byte, refused string)

	// Cost returns the steps that a command costs beyond its arguments and its reply. It is called
	// before Needs and Call.
	Cost(args [][]byte) int64

	// Needs returns the bytes that a command allocates beyond its arguments.
	Needs(args [][]byte) int64

	// Known reports whether a command exists.
	Known(args [][]byte) bool

	// Permitted reports whether the user may run a command.
	Permitted(args [][]byte) bool

	// Log writes to the server's log, at a level from redis.LOG_DEBUG (0) to redis.LOG_WARNING (3).
	Log(level int, text string)
}

// Special reasons for which a Host refuses a command.
const (
	Abandon = "abandoned" // ends the run without a reply
	TooLong = "too long"  // ends the run for lack of memory
)

// Call describes one run of a script or function.
type Call struct {
	Host       Host
	Keys, Args [][]byte
	Seed       uint64 // of math.random, until the script seeds it
	Level      rules.Level
	Logged     bool // every replica runs it

	// Limits bound the run. Zero Steps or Bytes mean those of a library's code. Only a run that is
	// not Logged may have More or Stop.
	luavm.Limits

	// Returned, if set, is called when the code has ended, before the reply is written. The host
	// may set it during the run.
	Returned func()
}

// The limits of a library's code while it is loaded.
const (
	loadSteps = 40_000_000
	loadBytes = 256 << 20
)

func (c *Call) limits() luavm.Limits {
	l := c.Limits
	l.Steps, l.Bytes = cmp.Or(l.Steps, loadSteps), cmp.Or(l.Bytes, loadBytes)
	return l
}

// Interpreter runs scripts and functions. The zero value is ready, and it is safe for concurrent
// use. It only caches memory: no run depends on an earlier one.
type Interpreter struct {
	idle   pool[sandbox]
	legacy legacyInterpreter
}

// Run runs a script and writes its reply. If the script fails, its earlier writes remain.
//
// Run reports false, and writes nothing, if the host has abandoned the run. A panic in the host
// passes through it.
func (in *Interpreter) Run(s *Script, c *Call, w *resp.Writer) (finished bool) {
	if !c.Level.Has(rules.LuaEngine) {
		return in.runLegacy(s, c, w)
	}
	proto, err := s.compiled()
	if err != nil {
		w.Error(err.Error())
		return true
	}
	box := in.idle.take()
	if box == nil {
		box = newSandbox()
	}
	finished, reusable := box.runScript(proto, s.SHA, c, w)
	if reusable {
		in.idle.put(box)
	}
	return finished
}

// CallFunction is Run for a function. Each call finds the library's variables as its code has set
// them, because a replica that has restored a snapshot could not know of later changes.
func (in *Interpreter) CallFunction(f *Function, c *Call, w *resp.Writer) (finished bool) {
	if !c.Level.Has(rules.LuaEngine) {
		return in.callLegacy(f, c, w)
	}
	p, err := in.load(f.Library, nil)
	var box *sandbox
	if err == nil {
		if p.turns != nil {
			p.turns <- struct{}{}
			defer func() { <-p.turns }()
		}
		if box = p.idle.take(); box == nil {
			box = newSandbox()
			_, err = box.load(p.proto, loadBytes, nil)
		}
	}
	if err != nil {
		w.Error(err.Error())
		return true
	}
	finished, reusable := box.runFunction(f.Name, c, w)
	if reusable {
		p.idle.put(box)
	}
	return finished
}

// errNoFunction is the reply if a library registers other names in the engine that runs it.
const errNoFunction = "ERR Function not found"

// pool keeps a few idle objects. It is safe for concurrent use.
type pool[T any] [4]atomic.Pointer[T]

// take returns nil if the pool is empty.
func (p *pool[T]) take() *T {
	for i := range p {
		if idle := p[i].Swap(nil); idle != nil {
			return idle
		}
	}
	return nil
}

func (p *pool[T]) put(idle *T) {
	for i := range p {
		if p[i].CompareAndSwap(nil, idle) {
			return
		}
	}
}

// arenas is shared by all sandboxes, so that idle ones hold little memory.
var arenas pool[luavm.Arena]
