// Package mutationswitch turns mutations on at run time, and records which ones a test reaches.
//
// Only code that test/mutate has rewritten imports it. It is controlled by environment variables,
// which servers and other child processes of a test inherit. It allocates nothing and takes no
// lock after its initialization, so that tests of allocations and of simulated time still pass.
//
// Each function takes the number of a mutation, and behaves like the original code unless that
// mutation is on. A mutation counts as reached only if it would make a difference at that moment.
// For example, replacing < with <= is reached only by equal operands.
package mutationswitch

import (
	"cmp"
	"os"
	"sync/atomic"
	"syscall"
)

const (
	// OnEnv names the variable that has one character for each mutation, which is 1 if it is on.
	OnEnv = "QUORATE_MUTATIONS"
	// ReachedEnv names the variable with the path of an existing file. A process that reaches a
	// mutation writes the character 1 at the offset of its number.
	ReachedEnv = "QUORATE_MUTATIONS_REACHED"
)

// memoryLimit ends a process in which a mutated loop allocates without end, before it harms the
// machine. The unit is bytes.
const memoryLimit = 6 << 30

var (
	on      = os.Getenv(OnEnv)
	reached = make([]atomic.Bool, len(on))
	record  = start()
	mark    = []byte{'1'}
)

// start limits the process's memory, and returns the descriptor of the file in ReachedEnv.
func start() int {
	if on == "" {
		return -1
	}
	// This fails if the limit is lower already.
	_ = syscall.Setrlimit(syscall.RLIMIT_DATA, &syscall.Rlimit{Cur: memoryLimit, Max: memoryLimit})
	fd, err := syscall.Open(os.Getenv(ReachedEnv), syscall.O_WRONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		panic("open the file in " + ReachedEnv + ": " + err.Error())
	}
	return fd
}

// On records that mutation n has been reached, and reports whether it is on.
func On(n int) bool {
	if n >= len(on) {
		return false
	}
	// The file is written at once, because the process may be killed at any time.
	if !reached[n].Load() {
		_, err := syscall.Pwrite(record, mark, int64(n))
		reached[n].Store(err == nil)
	}
	return on[n] == '1'
}

// Negate returns c, or its opposite.
func Negate[B ~bool](n int, c B) B { return c != B(On(n)) }

// True returns c, or true.
func True[B ~bool](n int, c B) B { return c || B(On(n)) }

// False returns c, or false.
func False[B ~bool](n int, c B) B { return c && B(!On(n)) }

// Less returns a < b, or a <= b.
func Less[T cmp.Ordered](n int, a, b T) bool { return a < b || a == b && On(n) }

// LessEqual returns a <= b, or a < b.
func LessEqual[T cmp.Ordered](n int, a, b T) bool { return a < b || a == b && !On(n) }

// Greater returns a > b, or a >= b.
func Greater[T cmp.Ordered](n int, a, b T) bool { return Less(n, b, a) }

// GreaterEqual returns a >= b, or a > b.
func GreaterEqual[T cmp.Ordered](n int, a, b T) bool { return LessEqual(n, b, a) }

type integer interface {
	~int | ~int8 | ~int16 | ~int32 | ~int64 | ~uint | ~uint8 | ~uint16 | ~uint32 | ~uint64 | ~uintptr
}

// Add returns a + b, or a.
func Add[T integer](n int, a, b T) T { return a + Zero(n, b) }

// Subtract returns a - b, or a.
func Subtract[T integer](n int, a, b T) T { return a - Zero(n, b) }

// Zero returns v, or the zero value of its type.
func Zero[T comparable](n int, v T) (zero T) {
	if v != zero && On(n) {
		return zero
	}
	return v
}

// Empty returns s, or nil.
func Empty[S ~[]E, E any](n int, s S) S {
	if s != nil && On(n) {
		return nil
	}
	return s
}

// NoError returns err, or nil.
func NoError(n int, err error) error { return Zero(n, err) }
