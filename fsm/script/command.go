package script

import (
	"math"
	"strconv"
	"strings"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/luavm"
	"github.com/quorate/quorate/fsm/luavm/number"
	"github.com/quorate/quorate/resp"
)

// This file lets a Lua script run Redis commands. It converts the arguments, passes the command to
// the state machine (Host), and converts the reply to Lua values. The work is charged to the
// script's budgets of steps and bytes. Unlike a timeout, those stop it at the same point on every
// replica.

// The cost of a command, apart from Host.Cost.
const (
	commandSteps        = 20
	commandBytesPerStep = 32 // of its arguments and its reply
)

// keptArgumentBytes bounds the buffers for arguments that a sandbox keeps.
const keptArgumentBytes = 64 << 10

// command implements redis.call, which raises errors, and redis.pcall, which returns them.
func (b *sandbox) command(raise bool) int {
	v, failed := b.execute()
	if failed && raise {
		b.state.Raise(v)
	}
	return b.state.Return(v)
}

func (b *sandbox) execute() (v luavm.Value, failed bool) {
	s := b.state
	args, problem := b.commandArgs()
	if problem != "" {
		return b.errorTable("ERR " + problem), true
	}
	s.Spend(commandSteps + b.host.Cost(args))
	s.Allocate(b.host.Needs(args))
	reply, refused := b.host.Call(args, b.proto, s.BytesLeft())
	switch refused {
	case "":
	case Abandon:
		s.Abort(errAbandoned)
	case TooLong:
		s.Abort(luavm.ErrMemory)
	default:
		message, coded := strings.CutPrefix(refused, "-")
		if !coded {
			message = "ERR " + message
		}
		return b.commandError(message), true
	}
	s.Spend(int64(len(reply) / commandBytesPerStep))
	s.AllocateValue(int64(len(reply)))
	r := replyReader{b, string(reply)}
	return r.value(), len(reply) > 0 && reply[0] == '-'
}

// commandError returns the table for an error that the server has already counted.
func (b *sandbox) commandError(message string) luavm.Value {
	v := b.errorTable(message)
	v.Table().SetField("ignore_error_stats_update", luavm.Bool(true))
	return v
}

// commandArgs returns the arguments of the running function as a command. They are valid until the
// next call.
func (b *sandbox) commandArgs() (args [][]byte, problem string) {
	s := b.state
	if s.Top() == 0 {
		return nil, "Please specify at least one argument for this redis lib call"
	}
	args, text := b.args[:0], b.argText[:0]
	for i := 1; i <= s.Top(); i++ {
		v, start := s.Arg(i), len(text)
		s.Spend(int64(len(v.Str()) / commandBytesPerStep))
		s.Allocate(int64(len(v.Str())))
		switch {
		case v.IsString():
			text = append(text, v.Str()...)
		case v.IsNumber():
			text = appendArgument(text, v.Float())
		default:
			return nil, "Lua redis lib command arguments must be strings or integers"
		}
		args = append(args, text[start:len(text):len(text)])
	}
	s.Spend(int64(len(args) / 2))
	if len(text)+24*len(args) <= keptArgumentBytes {
		b.args, b.argText = args, text
	} else {
		b.args = nil // its elements point to the large buffer
	}
	return args, ""
}

// appendArgument appends a number with enough digits to read it back exactly, unlike tostring.
func appendArgument(dst []byte, f float64) []byte {
	switch {
	case math.IsNaN(f):
		return number.Append(dst, f, number.Digits)
	case f == 0:
		return append(dst, '0') // without a sign
	}
	return resp.AppendDouble(dst, f)
}

// replyReader converts a reply of the server's own to Lua values, by the rules in Redis's Lua API
// reference. Strings share the memory of the reply.
type replyReader struct {
	*sandbox
	rest string
}

func (r *replyReader) value() luavm.Value {
	end := strings.IndexByte(r.rest, '\r')
	if end < 1 {
		return luavm.Value{}
	}
	kind, line := r.rest[0], r.rest[1:end]
	r.rest = r.rest[end+2:]
	r.state.Spend(1)
	switch kind {
	case ':':
		n, _ := strconv.ParseInt(line, 10, 64)
		return luavm.Number(float64(n))
	case '+':
		return r.single(keyOK, luavm.String(line))
	case '-':
		return r.commandError(withCode(line))
	case '_':
		return luavm.Value{}
	case '#':
		return luavm.Bool(line == "t")
	case ',':
		f, _ := keyspace.ParseFloat([]byte(line))
		return r.single(keyDouble, luavm.Number(f))
	case '(':
		return r.single(keyBigNumber, luavm.String(line))
	}
	n, _ := strconv.Atoi(line)
	if n < 0 {
		return luavm.Bool(false)
	}
	return r.sized(kind, n)
}

// sized reads the n bytes or elements of a reply.
func (r *replyReader) sized(kind byte, n int) luavm.Value {
	switch kind {
	case '$', '=':
		text := r.rest[:n]
		if r.rest = r.rest[n+2:]; kind == '$' {
			return luavm.String(text)
		}
		verbatim := r.single(keyString, luavm.String(text[4:]))
		verbatim.Table().Set(keyFormat, luavm.String(text[:3]))
		return r.single(keyVerbatim, verbatim)
	case '%':
		return r.single(keyMap, r.pairs(n, true))
	case '~':
		return r.single(keySet, r.pairs(n, false))
	case '|': // attributes of the reply that follows
		r.pairs(n, true)
		return r.value()
	}
	t := r.state.NewList(n)
	for i := range n {
		t.SetInt(i+1, r.value())
	}
	return t.Value()
}

// pairs reads a map, or a set as a table whose values are true.
func (r *replyReader) pairs(n int, isMap bool) luavm.Value {
	t := r.state.NewTable(0, 0)
	for range n {
		key, value := r.value(), luavm.Bool(true)
		if isMap {
			value = r.value()
		}
		if !key.IsNil() {
			t.Set(key, value)
		}
	}
	return t.Value()
}
