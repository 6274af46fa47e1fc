package syntax

// Expr is one of *Literal, *Vararg, *Function, *Local, *Upvalue, *Global, *Suffixed, *Paren,
// *Unary, *Arithmetic, *Comparison, *Logical, *Concat and *Table.
type Expr any

// Stmt is one of *Block, *Declare, *LocalFunction, *Assign, *Suffixed (a call), *If, *While,
// *Repeat, *NumericFor, *GenericFor, *Return and *Break.
type Stmt any

// Literal is nil, a bool, a float64 or a string.
type Literal struct{ Value any }

// Truthy reports whether the literal counts as true in a condition.
func (l *Literal) Truthy() bool { return l.Value != nil && l.Value != false }

// Vararg is the expression "...".
type Vararg struct{}

// Function is a function definition or a whole chunk.
type Function struct {
	Params   int
	Variadic bool
	ArgLocal bool // the parameters are followed by the local variable "arg" of Lua 5.0
	ArgTable bool // that variable holds the extra arguments, because "..." is not used
	Upvalues []Capture
	Body     *Block
	Line     int
}

// Capture says where a closure finds an upvalue when it is created.
type Capture struct {
	Local bool // Index is a register of the enclosing function, not one of its upvalues
	Index int
}

// Local is a local variable. Variables occupy registers in the order of their declaration.
type Local struct {
	Name     string
	Register int
	block    *Block
}

// Upvalue is a local variable of an enclosing function.
type Upvalue struct {
	Name  string
	Index int
}

// Global is a global variable.
type Global struct {
	Name string
	Line int
}

// Suffixed is an expression followed by indexes and calls, such as a.b:c(d)[e].
type Suffixed struct {
	Base     Expr
	Suffixes []Suffix
}

// IsCall reports whether the last suffix is a call.
func (s *Suffixed) IsCall() bool { return s.Suffixes[len(s.Suffixes)-1].Call }

// Suffix is an index if it has only a Key, a call if it has only Call, and a method call if it has
// both.
type Suffix struct {
	Key      Expr
	KeyLine  int
	Call     bool
	Args     []Expr
	CallLine int
}

// Paren limits an expression to one value.
type Paren struct{ X Expr }

// Unwrap returns e without the parentheses around it.
func Unwrap(e Expr) Expr {
	for {
		p, ok := e.(*Paren)
		if !ok {
			return e
		}
		e = p.X
	}
}

// Op is an operator.
type Op uint8

// The operators.
const (
	Add Op = iota
	Sub
	Mul
	Div
	Mod
	Pow
	Eq
	Ne
	Lt
	Le
	Gt
	Ge
	Neg
	Not
	Len
	and
	or
	concat
)

// Unary is Neg, Not or Len applied to X.
type Unary struct {
	Op   Op
	X    Expr
	Line int
}

// Link applies a binary operator to the result so far and Right.
type Link struct {
	Op    Op
	Right Expr
	Line  int
}

// Arithmetic is a sequence of arithmetic operations, evaluated from left to right.
type Arithmetic struct {
	First Expr
	Links []Link
}

// Comparison is a sequence of comparisons, evaluated from left to right.
type Comparison struct {
	First Expr
	Links []Link
}

// Logical is a sequence of operands joined by "and" or by "or".
type Logical struct {
	Or       bool
	Operands []Expr
}

// Concat is a sequence of operands joined by "..".
type Concat struct {
	Parts []Expr
	Line  int
}

// Table is a table constructor.
type Table struct{ Fields []Field }

// Field is an element of a table constructor. Positional elements have no Key.
type Field struct {
	Key, Value Expr
	Line       int
}

// Block is a scope with its statements.
type Block struct {
	Stmts    []Stmt
	Base     int  // the register of its first variable
	Captured bool // a closure refers to one of its variables
}

// Declare is "local a, b = x, y".
type Declare struct {
	Count  int
	Values []Expr
}

// LocalFunction is "local function f", in which f is already in scope.
type LocalFunction struct{ Function *Function }

// Assign is an assignment. Each target is a *Local, *Upvalue, *Global or *Suffixed.
type Assign struct {
	Targets, Values []Expr
	Line            int
}

// If has one block for each condition, and one more if there is an "else".
type If struct {
	Conds  []Expr
	Blocks []*Block
}

// While is a while loop.
type While struct {
	Cond Expr
	Body *Block
	Line int
}

// Repeat is a repeat loop. Cond is in the scope of Body.
type Repeat struct {
	Body *Block
	Cond Expr
	Line int
}

// NumericFor is "for i = Start, Limit, Step". Three hidden registers precede those of Body, whose
// first variable is i.
type NumericFor struct {
	Start, Limit, Step Expr
	Body               *Block
	Line               int
}

// GenericFor is "for a, b in Values". Three hidden registers precede those of Body, whose first
// Count variables are the loop's.
type GenericFor struct {
	Count  int
	Values []Expr
	Body   *Block
	Line   int
}

// Return is a return statement.
type Return struct{ Values []Expr }

// Break is a break statement.
type Break struct{}
