package jsonpath

import (
	"errors"

	"github.com/quorate/quorate/fsm/jsondoc"
)

// The prices in this package decide whether a logged write succeeds. Once they are released, a
// change to them needs a feature level.
const (
	maxSteps     = 10_000_000
	bytesPerStep = 32
	matchSteps   = 8  // Keeping a match.
	changeSteps  = 24 // Sorting and replacing a match.
	treeSteps    = 48 // Finding a child in a container above jsondoc.FlatSize.
)

// ErrBudget is returned when a Budget is exhausted.
var ErrBudget = errors.New("JSON operation exceeds the limit of 10000000 steps: use a more specific path, or split the operation")

// A Budget limits the work of one command. What is charged depends only on the paths and on the
// content of the documents. The zero value is a full budget.
type Budget struct {
	// Progress, if set, is told about all steps. It stops the work by returning an error.
	Progress func(steps int64) error
	// Memory, if set, is asked before a list of matches grows large.
	Memory interface{ Hold(bytes int64) error }

	spent    int64
	err      error
	patterns map[string]pattern
}

// Err returns the error that has stopped the work, if any.
func (b *Budget) Err() error { return b.err }

// Fail stops the work with err, unless it has already failed.
func (b *Budget) Fail(err error) {
	if b.err == nil {
		b.err = err
	}
}

// Spent returns the number of steps charged so far.
func (b *Budget) Spent() int64 { return min(b.spent, maxSteps) }

// Spend charges steps, and reports whether the work may continue.
func (b *Budget) Spend(steps int64) bool {
	if b.spent += steps; b.spent > maxSteps {
		b.Fail(ErrBudget)
	} else if b.Progress != nil {
		b.Fail(b.Progress(steps))
	}
	return b.err == nil
}

// Scan charges for reading n bytes of text.
func (b *Budget) Scan(n int) bool { return b.Spend(1 + int64(n/bytesPerStep)) }

// Visit charges for passing a member while iterating over its container.
func (b *Budget) Visit(m jsondoc.Member) bool {
	return b.Scan(len(m.Key) + min(m.Value.Size(), jsondoc.FlatSize))
}

// Search charges for finding one child of v, or for counting its children.
func (b *Budget) Search(v jsondoc.Value, key jsondoc.Key) bool {
	size := v.Size()
	if size > jsondoc.FlatSize {
		size = treeSteps*bytesPerStep + len(key)
	}
	if key == "" { // Elements can be much shorter than members, so there are more to pass.
		size *= 4
	}
	return b.Scan(size)
}

// matchBytes is what a match takes in a list, and in one number that its user derives from it.
const matchBytes = 32

// keep appends a match, unless memory is lacking.
func (b *Budget) keep(list []jsondoc.Value, v jsondoc.Value) []jsondoc.Value {
	const short = 1024
	if n := len(list); n == cap(list) && n >= short && b.Memory != nil {
		if b.Fail(b.Memory.Hold(2 * int64(n) * matchBytes)); b.err != nil {
			return list
		}
		list = append(make([]jsondoc.Value, 0, 2*n), list...)
	}
	return append(list, v)
}
