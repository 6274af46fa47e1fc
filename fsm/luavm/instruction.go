package luavm

import "github.com/quorate/quorate/fsm/luavm/syntax"

// maxRegisters is the number of registers that an instruction can address.
const maxRegisters = 256

// Proto is a compiled function. It is immutable, and any number of States may run it at once.
type Proto struct {
	code      []instruction
	constants []Value
	children  []*Proto
	captures  []syntax.Capture
	params    int
	registers int
	variadic  bool
	argTable  bool

	source string
	lines  []int32       // for each instruction
	names  []operandName // in the order of the instructions
}

// instruction has three small operands, which are usually registers, and a wide one.
type instruction struct {
	op      opcode
	a, b, c uint8
	x       int32
}

type opcode uint8

// all, as a number of values, means those up to the top of the stack.
const all = 255

// The instructions. R is a register, K a constant and U an upvalue.
const (
	opMove       opcode = iota // R[a] = R[b]
	opConstant                 // R[a] = K[x]
	opNil                      // R[a], ..., R[a+b-1] = nil
	opGetUpvalue               // R[a] = U[b]
	opSetUpvalue               // U[b] = R[a]
	opGetGlobal                // R[a] = globals[K[x]]
	opSetGlobal                // globals[K[x]] = R[a]
	opGetIndex                 // R[a] = R[b][R[c]]
	opGetField                 // R[a] = R[b][K[x]], for a string K[x]
	opSetIndex                 // R[b][R[c]] = R[a]
	opSetField                 // R[b][K[x]] = R[a], for a string K[x]
	opMethod                   // R[a], R[a+1] = R[b][K[x]], R[b]
	opNewTable                 // R[a] = a table with space for x elements and 2^b/2 other keys
	opSetList                  // R[a][x+i] = R[a+i] for i in 1..b

	// R[a] = R[b] op R[c], in the order of syntax.Op.
	opAdd
	opSub
	opMul
	opDiv
	opMod
	opPow

	// R[a] = R[b] op K[x], for a number K[x].
	opAddConstant
	opSubConstant
	opMulConstant
	opDivConstant
	opModConstant
	opPowConstant

	opNeg    // R[a] = -R[b]
	opNot    // R[a] = not R[b]
	opLen    // R[a] = #R[b]
	opConcat // R[a] = R[b] .. ... .. R[c]

	opJump // go to x

	// Go to x if the condition is true and a is 1, or if it is false and a is 0.
	opTest       // R[b]
	opEq         // R[b] == R[c]
	opLt         // R[b] < R[c]
	opLe         // R[b] <= R[c]
	opEqConstant // R[b] == K[c]
	opLtConstant // R[b] < K[c], for a number K[c]
	opLeConstant // R[b] <= K[c], likewise
	opGtConstant // R[b] > K[c], likewise
	opGeConstant // R[b] >= K[c], likewise

	opForPrepare // convert R[a], R[a+1] and R[a+2] to numbers; R[a] -= R[a+2]; go to x
	opForStep    // R[a] += R[a+2]; unless it has passed R[a+1], R[a+3] = R[a] and go to x
	opForIn      // b results from R[a+3] on = R[a](R[a+1], R[a+2]); unless nil, R[a+2] = R[a+3], go to x

	opCall     // c results from R[a] on = R[a](b arguments)
	opTailCall // return R[a](b arguments); for native functions, an opReturn follows
	opReturn   // return b values from R[a] on
	opVararg   // b values from R[a] on = ...
	opClosure  // R[a] = a closure of children[x]
	opClose    // close the upvalues from R[a] on
)
