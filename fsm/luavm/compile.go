package luavm

import (
	"errors"
	"fmt"
	"strings"

	"github.com/quorate/quorate/fsm/luavm/syntax"
)

// This file is the entry to the Lua compiler, and allocates its registers and constants. Package
// syntax parses a chunk, which is the source of a whole script. A generator then turns each
// function into a Proto, with instructions for the register machine (instruction.go). It also
// records lines and variable names, so that runtime errors have the same text as in Redis.

// MaxSource is the length of the longest chunk. Compiling takes about a hundred bytes of memory for
// each byte of source.
const MaxSource = 1 << 20

var errSourceSize = errors.New("script is larger than 1 MiB")

// Compile compiles a chunk. name follows Lua's conventions: "@user_script" appears in messages as
// user_script. The text of the error is the one that Redis gives.
func Compile(source, name string) (*Proto, error) {
	if len(source) > MaxSource {
		return nil, errSourceSize
	}
	return compile(source, nil, name, 0)
}

// CompileBytes estimates the temporary memory of Compile. It returns 0 if that is negligible. Logged
// commands depend on the result, so changing it needs a feature level.
func CompileBytes(source string) int64 {
	const bytesPerToken, negligible = 100, 4 << 20
	if len(source) < negligible/bytesPerToken || len(source) > MaxSource {
		return 0
	}
	if n := int64(syntax.Tokens(source)) * bytesPerToken; n >= negligible {
		return n
	}
	return 0
}

// Load is Compile for a running script, which pays for it. It calls read for each piece of the
// source, until that returns "" or the source has an error.
func (s *State) Load(read func() string, name string) (*Proto, error) {
	s.KeepGarbage() // The result keeps the name.
	var source strings.Builder
	tooLong := false
	p, err := compile("", func() string {
		piece := read()
		if tooLong = source.Len()+len(piece) > MaxSource; !tooLong {
			s.Spend(4 * int64(len(piece)))
			s.Allocate(100 * int64(len(piece)))
			source.WriteString(piece)
		}
		return source.String()
	}, name, s.nesting)
	if tooLong {
		return nil, errSourceSize
	}
	return p, err
}

func compile(source string, more func() string, name string, depth int) (*Proto, error) {
	chunk, err := syntax.Parse(source, more, depth)
	var p *Proto
	if err == nil {
		c := &compiler{source: name, strings: map[string]Value{}}
		p = c.function(chunk)
		err = c.err
	}
	if err != nil {
		return nil, fmt.Errorf("%s:%w", chunkLabel(name, syntaxLabelSize), err)
	}
	return p, nil
}

// compiler holds what the functions of a chunk have in common.
type compiler struct {
	source  string
	strings map[string]Value // equal constants share their memory, so that they compare quickly
	err     *syntax.Error
}

// generator generates the code of one function. Registers are allocated like a stack: the local
// variables come first, and temporary values follow.
type generator struct {
	*compiler
	proto     *Proto
	constants map[any]int // 0 and -0 are the same key, so the first of them stands for both, as in Redis
	literals  int         // the number of constants that are numbers or strings
	lastNamed int         // the index of the last constant that Redis can name, once there are that many
	free      int         // the first unused register
	line      int         // of the most recent instruction
	loop      *loop
	blocks    []*syntax.Block // those that are open, innermost last
}

func (c *compiler) function(f *syntax.Function) *Proto {
	p := &Proto{captures: f.Upvalues, params: f.Params, variadic: f.Variadic, argTable: f.ArgTable, source: c.source}
	g := &generator{compiler: c, proto: p, constants: map[any]int{}, line: max(f.Line, 1)}
	g.reserve(f.Params)
	if f.ArgTable {
		g.reserve(1)
	} else if f.ArgLocal {
		g.pushList(nil, 1)
	}
	g.statements(f.Body)
	g.emit(opReturn, 0, 0, 0, 0)
	return p
}

// usableRegisters leaves out the values of a small operand that have a special meaning.
const usableRegisters = 253

// reserve allocates n registers and returns the first.
func (g *generator) reserve(n int) int {
	g.free += n
	g.proto.registers = max(g.proto.registers, g.free)
	if g.free > usableRegisters && g.err == nil {
		g.err = &syntax.Error{Line: g.line, Message: "function or expression too complex"}
	}
	return g.free - n
}

// emit appends an instruction and returns its position.
func (g *generator) emit(op opcode, a, b, c, x int) int {
	p := g.proto
	p.code = append(p.code, instruction{op: op, a: uint8(a), b: uint8(b), c: uint8(c), x: int32(x)})
	p.lines = append(p.lines, int32(g.line))
	return len(p.code) - 1
}

// operand is a value in a register.
type operand struct {
	register int
	variable
}

// describe gives the next instruction its line, and the names of its operands.
func (g *generator) describe(line int, operands ...operand) {
	g.line = line
	for _, o := range operands {
		if o.kind != "" {
			g.proto.names = append(g.proto.names, operandName{int32(len(g.proto.code)), int32(o.register), o.variable})
		}
	}
}

// here returns the position of the next instruction.
func (g *generator) here() int { return len(g.proto.code) }

// patch sets the target of jumps.
func (g *generator) patch(target int, jumps ...int) {
	for _, at := range jumps {
		g.proto.code[at].x = int32(target)
	}
}

// namedConstants is the number of a function's constants that Redis can name in error messages.
const namedConstants = 256

// constant returns the index of nil, a bool, a float64 or a string among the function's constants.
func (g *generator) constant(literal any) int {
	if i, ok := g.constants[literal]; ok {
		return i
	}
	var v Value
	switch literal := literal.(type) {
	case bool:
		v = Bool(literal)
	case float64:
		v = Number(literal)
	case string:
		if v = g.strings[literal]; v.IsNil() {
			v = Key(literal)
			g.strings[literal] = v
		}
	}
	if v.IsNumber() || v.IsString() {
		if g.literals++; g.literals == namedConstants {
			g.lastNamed = len(g.proto.constants)
		}
	}
	g.constants[literal] = len(g.proto.constants)
	g.proto.constants = append(g.proto.constants, v)
	return len(g.proto.constants) - 1
}
