package luavm

import "math"

// State is a Lua interpreter with its globals. It executes one run at a time, between Begin and
// End, and is not safe for concurrent use.
type State struct {
	heap
	thread // the one that is running; the others are parked in their Coroutine or in Resume

	// Globals is the table of global variables for all functions.
	Globals *Table
	// StringMetatable is the metatable of all strings.
	StringMetatable *Table

	running   *Coroutine // nil in the main thread
	nesting   int        // calls that are in progress on the Go stack
	protected int        // those of them that are protected calls without hidden values
	handling  int        // error handlers that are in progress
	yielding  bool

	tables  *slab[Table]
	noArena Arena // never reset, so it always allocates from Go's heap
	scratch []byte
}

// thread is the stack of the main thread or of a coroutine.
type thread struct {
	stack  []Value // longer than size by the registers of one function
	size   int     // the part of stack that has been charged
	top    int     // the first free position
	base   int     // the first argument of the running native function
	frames []frame
	depth  int        // the number of frames that have been charged
	open   []*upvalue // those that still point into stack, in ascending order
	entry  int        // State.nesting when the thread was resumed
}

// frame is a function call in progress.
type frame struct {
	function *Function
	at       int32 // the position of the function, and later of its results
	base     int32 // the position of register zero
	pc       int32 // the next instruction; saved before anything that can fail
	want     int32 // the number of results that the caller expects, or AllResults
	varargs  int32 // the number of extra arguments, which lie just below base
	tails    int32 // the number of frames that tail calls have replaced
}

// Sizes of a new thread.
const (
	initialStack = 32
	initialDepth = 8
)

// keptBytes bounds each buffer that a State keeps between runs.
const keptBytes = 64 << 10

// A Stage says how long the objects of a run live. IDs start at a fixed value for each stage, so
// that the layout of a table with objects as keys does not depend on earlier runs.
type Stage uint32

// The stages.
const (
	Setup   Stage = 0       // creates the standard libraries, which live as long as the State
	Library Stage = 1 << 16 // creates functions that later runs call
	Script  Stage = 1 << 30 // creates nothing that outlives the run
)

// NewState returns a State in the Setup stage, with an empty table of globals.
func NewState() *State {
	s := &State{thread: newThread()}
	s.owner = s
	s.Begin(Setup, Limits{Steps: math.MaxInt64, Bytes: math.MaxInt64}, nil)
	s.Globals = s.NewTable(0, 0)
	return s
}

func newThread() thread {
	return thread{stack: make([]Value, initialStack+maxRegisters), size: initialStack, depth: initialDepth}
}

// Begin starts a run. Only a run in the Script stage may have an arena.
func (s *State) Begin(stage Stage, l Limits, arena *Arena) {
	if arena == nil {
		arena = &s.noArena
	}
	s.budget, s.tables, s.parts = newBudget(l), &arena.tables, &arena.parts
	s.nextID, s.firstID, s.modified, s.hidesValues = uint32(stage), uint32(stage), false, false
}

// End finishes a run and drops its values. It reports whether the run has changed an object of an
// earlier stage.
func (s *State) End() (modified bool) {
	if len(s.stack)*valueBytes > keptBytes || cap(s.frames)*frameBytes > keptBytes {
		s.thread = newThread()
	} else {
		clear(s.stack[:s.size])
		clear(s.frames[:min(s.depth, cap(s.frames))])
		s.thread = thread{stack: s.stack, size: initialStack, frames: s.frames[:0], depth: initialDepth, open: s.open[:0]}
	}
	s.limits.More, s.limits.Meter, s.limits.Stop = nil, nil, nil
	s.tables, s.parts = &s.noArena.tables, &s.noArena.parts
	return s.modified
}

// need makes the stack usable up to, but not including, the given position. It may move the stack.
func (s *State) need(end int) {
	if end > s.size {
		s.growStack(end)
	}
}

// maxStack bounds the values in one thread.
const maxStack = 1 << 24

func (s *State) growStack(end int) {
	if end > maxStack {
		s.fail("stack overflow")
	}
	size := max(end, 2*s.size)
	s.Allocate(int64(size-s.size) * valueBytes)
	if s.size = size; size+maxRegisters <= len(s.stack) {
		return
	}
	stack := make([]Value, size+maxRegisters)
	copy(stack, s.stack)
	s.stack = stack
	for _, u := range s.open {
		u.value = &stack[u.position]
	}
}

// Push pushes a value onto the stack.
func (s *State) Push(v Value) {
	if s.top >= s.size {
		s.growStack(s.top + 1)
	}
	s.stack[s.top] = v
	s.top++
}

// Pop removes and returns the value on top of the stack.
func (t *thread) Pop() Value {
	t.top--
	return t.stack[t.top]
}

// Top returns the number of values that the running native function has on the stack. Initially
// these are its arguments.
func (t *thread) Top() int { return t.top - t.base }

// SetTop removes values, or pushes nils, until the running native function has n values.
func (s *State) SetTop(n int) {
	for s.Top() < n {
		s.Push(Value{})
	}
	s.top = s.base + n
}

// Arg returns the running native function's nth value, counted from one, or nil if there is none.
func (t *thread) Arg(n int) Value {
	if i := t.base + n - 1; i < t.top {
		return t.stack[i]
	}
	return Value{}
}

// Insert puts v before the running native function's nth value.
func (s *State) Insert(n int, v Value) {
	s.Push(v)
	i := s.base + n - 1
	s.Spend(int64(s.top-i) / valuesPerStep)
	copy(s.stack[i+1:s.top], s.stack[i:])
	s.stack[i] = v
}

// Return pushes the only result of a native function, and returns one.
func (s *State) Return(v Value) int {
	s.Push(v)
	return 1
}
