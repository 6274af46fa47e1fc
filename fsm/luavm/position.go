package luavm

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// Position describes a function call in progress.
type Position struct {
	Source string // the name of the chunk
	Line   int    // -1 if there is none
	Native bool
}

// Position describes the running function at level zero, its caller at level one, and so on. Calls
// that a tail call has replaced still count as levels.
func (t *thread) Position(level int) (p Position, ok bool) {
	i := len(t.frames) - 1
	for ; level > 0 && i >= 0; i-- {
		level -= 1 + int(t.frames[i].tails)
	}
	switch {
	case level < 0:
		return Position{Source: "=(tail call)", Line: -1}, true
	case i < 0:
		return Position{}, false
	}
	f := &t.frames[i]
	if f.function.IsNative() {
		return Position{Source: "=[C]", Line: -1, Native: true}, true
	}
	return Position{Source: f.function.proto.source, Line: int(f.function.proto.lines[max(f.pc-1, 0)])}, true
}

// Where returns the prefix of an error message for a level, such as "user_script:3: ", or "".
func (t *thread) Where(level int) string {
	p, _ := t.Position(level)
	return p.Prefix()
}

// Prefix returns the position as the start of an error message, or "" if it has no line.
func (p Position) Prefix() string {
	if p.Line <= 0 {
		return ""
	}
	return chunkLabel(p.Source, runtimeLabelSize) + ":" + strconv.Itoa(p.Line) + ": "
}

// The sizes to which Redis shortens the name of a chunk in error messages.
const (
	runtimeLabelSize = 60
	syntaxLabelSize  = 80
)

// chunkLabel returns the name of a chunk as error messages show it.
func chunkLabel(source string, size int) string {
	if name, ok := strings.CutPrefix(source, "="); ok {
		return name[:min(len(name), size-1)]
	}
	if name, ok := strings.CutPrefix(source, "@"); ok {
		if extra := len(name) - (size - 8); extra > 0 {
			return "..." + name[extra:]
		}
		return name
	}
	line := source[:min(len(source), size-17)]
	if end := strings.IndexAny(line, "\r\n"); end >= 0 {
		line = line[:end]
	}
	if len(line) < len(source) {
		line += "..."
	}
	return `[string "` + line + `"]`
}

// variable says where the value in a register came from, for error messages.
type variable struct {
	kind string // "local", "global", "field", "upvalue" or "method"; "" if it has no name
	name string
}

// operandName is the variable that an instruction finds in a register.
type operandName struct {
	pc, register int32
	variable
}

// noRegister stands for a value that has no name.
const noRegister = -1

// variableIn returns the variable that the current instruction of a frame finds in a register.
func (f *frame) variableIn(register int) variable {
	if f.function.IsNative() {
		return variable{}
	}
	names := f.function.proto.names
	i, _ := slices.BinarySearchFunc(names, f.pc-1, func(n operandName, pc int32) int { return cmp.Compare(n.pc, pc) })
	for ; i < len(names) && names[i].pc == f.pc-1; i++ {
		if int(names[i].register) == register {
			v := names[i].variable
			v.name = CString(v.name)
			return v
		}
	}
	return variable{}
}

// registerAt returns the running function's register at a stack position.
func (t *thread) registerAt(position int) int {
	if len(t.frames) == 0 {
		return noRegister
	}
	return position - int(t.frames[len(t.frames)-1].base)
}

// calledAs returns the variable through which the running native function was called.
func (t *thread) calledAs() variable {
	if n := len(t.frames); n >= 2 && !t.frames[n-2].function.IsNative() {
		caller := &t.frames[n-2]
		switch in := caller.function.proto.code[caller.pc-1]; in.op {
		case opCall, opTailCall:
			return caller.variableIn(int(in.a))
		case opForIn:
			return variable{"local", "(for generator)"}
		}
	}
	return variable{}
}

// typeError raises the error for an operation that does not apply to a value.
func (s *State) typeError(operation string, v Value, register int) {
	if register != noRegister {
		if x := s.frames[len(s.frames)-1].variableIn(register); x.kind != "" {
			s.fail("attempt to " + operation + " " + x.kind + " '" + x.name + "' (a " + v.Kind().String() + " value)")
		}
	}
	s.fail("attempt to " + operation + " a " + v.Kind().String() + " value")
}

// CString returns s up to its first zero byte, which is all that Redis's C code sees of it.
func CString(s string) string {
	s, _, _ = strings.Cut(s, "\x00")
	return s
}
