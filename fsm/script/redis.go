package script

import (
	"strings"

	"github.com/quorate/quorate/fsm/luavm"
	"github.com/quorate/quorate/fsm/luavm/number"
	"github.com/quorate/quorate/fsm/luavm/stdlib"
	"github.com/quorate/quorate/rules"
)

// This file builds the global table "redis" of Redis's Lua API, and implements its smaller
// functions. redis.call is in command.go, and redis.register_function in register.go. The calls of
// Spend charge a script's budget of steps, which ends a long script at the same point on every
// replica.

// replAll is redis.REPL_ALL. The propagation flags have no effect: every replica runs the script.
const replAll = 3

// redisTables returns the redis table of scripts, of functions, and of a library being loaded.
func (b *sandbox) redisTables() (scripts, functions, loading *luavm.Table) {
	s := b.state
	constant := func(v luavm.Value) luavm.Native { return func(s *luavm.State) int { return s.Return(v) } }
	functions = stdlib.Register(s, s.NewTable(0, 32), []stdlib.Entry{
		{Name: "call", Function: func(*luavm.State) int { return b.command(true) }},
		{Name: "pcall", Function: func(*luavm.State) int { return b.command(false) }},
		{Name: "log", Function: b.log},
		{Name: "setresp", Function: b.setResp},
		{Name: "sha1hex", Function: b.sha1Hex},
		{Name: "error_reply", Function: b.errorReply},
		{Name: "status_reply", Function: b.statusReply},
		{Name: "set_repl", Function: b.setRepl},
		{Name: "acl_check_cmd", Function: b.aclCheck},
	})
	setConstants(functions, "7.2.4", 0x070204)
	functions.SetField("REPL_NONE", luavm.Int(0))
	functions.SetField("REPL_AOF", luavm.Int(1))
	functions.SetField("REPL_SLAVE", luavm.Int(2))
	functions.SetField("REPL_REPLICA", luavm.Int(2))
	functions.SetField("REPL_ALL", luavm.Int(replAll))
	functions.SetField("SERVER_NAME", luavm.String("redis"))

	scripts = stdlib.Register(s, clone(s, functions), []stdlib.Entry{
		{Name: "breakpoint", Function: constant(luavm.Bool(false))},
		{Name: "debug", Function: func(*luavm.State) int { return 0 }},
		{Name: "replicate_commands", Function: constant(luavm.Bool(true))},
	})

	loading = stdlib.Register(s, s.NewTable(0, 8), []stdlib.Entry{
		{Name: "register_function", Function: b.registerFunction}, {Name: "log", Function: b.log},
	})
	// This version never changes: every later release must find the same functions in a snapshot.
	setConstants(loading, "7.0.15", 0x07000f)
	return scripts, functions, loading
}

var keyVersion, keyVersionNumber = luavm.Key("REDIS_VERSION"), luavm.Key("REDIS_VERSION_NUM")

// showVersion gives scripts and functions the version of a feature level.
func (b *sandbox) showVersion(level rules.Level) {
	if b.level == level {
		return
	}
	text, number := "7.2.4", 0x070204
	if b.level = level; level.Has(rules.Redis80) {
		text, number = "8.0.0", 0x080000
	}
	for _, globals := range []*luavm.Table{b.scriptGlobals, b.functionGlobals} {
		redis := globals.Get(keyRedis).Table()
		redis.Replace(keyVersion, luavm.String(text))
		redis.Replace(keyVersionNumber, luavm.Int(number))
	}
}

func setConstants(t *luavm.Table, version string, versionNumber int) {
	t.SetField("REDIS_VERSION", luavm.String(version))
	t.SetField("REDIS_VERSION_NUM", luavm.Int(versionNumber))
	for i, name := range []string{"LOG_DEBUG", "LOG_VERBOSE", "LOG_NOTICE", "LOG_WARNING"} {
		t.SetField(name, luavm.Int(i))
	}
}

// single returns a table with one field.
func (b *sandbox) single(key, value luavm.Value) luavm.Value {
	t := b.state.NewTable(0, 1)
	t.Set(key, value)
	return t.Value()
}

func (b *sandbox) errorTable(message string) luavm.Value {
	return b.single(keyErr, b.state.NewString(message))
}

// raise raises an error in the form that redis.call uses.
func (b *sandbox) raise(message string) { b.state.Raise(b.errorTable("ERR " + message)) }

// integerArg converts an argument to C's int. Anything but a number counts as zero.
func (b *sandbox) integerArg(n int) int {
	if f, ok := b.state.ToNumber(b.state.Arg(n)); ok {
		return int(number.Int32(f))
	}
	return 0
}

func (b *sandbox) sha1Hex(s *luavm.State) int {
	if s.Top() != 1 {
		b.raise("wrong number of arguments")
	}
	text, _ := s.ToText(s.Arg(1))
	s.Spend(int64(4 + len(text)/16))
	return s.Return(s.NewString(SHA1([]byte(text))))
}

const errReplyArguments = "ERR wrong number or type of arguments"

func (b *sandbox) errorReply(s *luavm.State) int {
	if s.Top() != 1 || !s.Arg(1).IsString() {
		return s.Return(b.errorTable(errReplyArguments))
	}
	return s.Return(b.errorTable(withCode(strings.TrimPrefix(luavm.CString(s.Arg(1).Str()), "-"))))
}

// withCode adds the code ERR to an error message that is only one word.
func withCode(message string) string {
	code, text, found := strings.Cut(message, " ")
	if !found {
		code, text = "ERR", message
	}
	return code + " " + strings.Trim(text, "\r\n")
}

func (b *sandbox) statusReply(s *luavm.State) int {
	if s.Top() != 1 || !s.Arg(1).IsString() {
		return s.Return(b.errorTable(errReplyArguments))
	}
	return s.Return(b.single(keyOK, s.Arg(1)))
}

func (b *sandbox) setRepl(s *luavm.State) int {
	if s.Top() != 1 {
		b.raise("redis.set_repl() requires two arguments.")
	}
	if b.integerArg(1)&^replAll != 0 {
		b.raise("Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.")
	}
	return 0
}

func (b *sandbox) aclCheck(s *luavm.State) int {
	args, problem := b.commandArgs()
	if problem != "" {
		b.raise(problem)
	}
	s.Spend(commandSteps)
	if !b.host.Known(args) {
		b.raise("Invalid command passed to redis.acl_check_cmd()")
	}
	return s.Return(luavm.Bool(b.host.Permitted(args)))
}

func (b *sandbox) log(s *luavm.State) int {
	if s.Top() < 2 {
		b.raise("redis.log() requires two arguments or more.")
	}
	if _, ok := s.ToNumber(s.Arg(1)); !ok {
		b.raise("First argument must be a number (log level).")
	}
	level := b.integerArg(1)
	if level < 0 || level > 3 {
		b.raise("Invalid debug level.")
	}
	line := s.NewBuffer()
	for i, words := 2, 0; i <= s.Top(); i++ {
		if text, ok := s.ToText(s.Arg(i)); ok {
			if words++; words > 1 {
				line.AddByte(' ')
			}
			line.Add(text)
		}
	}
	s.Spend(int64(commandSteps + s.Top() + line.Len()/commandBytesPerStep))
	if text := line.Finish().Str(); b.loading == nil {
		b.host.Log(level, text)
	} else if b.loading.log != nil {
		b.loading.log(level, text)
	}
	return 0
}

func (b *sandbox) setResp(s *luavm.State) int {
	if s.Top() != 1 {
		b.raise("redis.setresp() requires one argument.")
	}
	version := b.integerArg(1)
	if version != 2 && version != 3 {
		b.raise("RESP version must be 2 or 3.")
	}
	b.proto = version
	return 0
}
