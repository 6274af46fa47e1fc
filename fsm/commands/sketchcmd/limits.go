package sketchcmd

import (
	"errors"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/commands/sketchcmd/sketch"
)

const (
	// maxSteps limits the work of a command, during which the shard's writes wait. A step is an access
	// to one bit, slot or counter.
	maxSteps = 100_000_000
	// bytesPerStep is the cost of an allocation.
	bytesPerStep = 64
	// sequentialPerStep is how many neighboring counters, or random numbers, take as long as a step.
	sequentialPerStep = 8
)

var (
	errWork       = errors.New("the command exceeds the limit of 100000000 steps; send fewer items or sources at once")
	errCompaction = errors.New("the filter has too many items outside its first sub-filter to be compacted; " +
		"rebuild it with a higher capacity")
	errMemory = errors.New("the value would exceed the memory limit; use a smaller size, or raise the limit")
)

// errorText returns the reply for an error for which Redis has no text.
func errorText(err error) string {
	if errors.Is(err, errMemory) {
		return "OOM " + err.Error()
	}
	return "ERR " + err.Error()
}

// failed writes the error, if there is one.
func failed(c *call.WriteCall, err error) bool {
	if err != nil {
		c.Error(errorText(err))
	}
	return err != nil
}

// charge accounts for all the work of a command in advance, or writes the error.
func charge(c *call.ReadCall, steps int64) bool {
	if steps > maxSteps {
		c.Error(errorText(errWork))
		return false
	}
	c.AddWork(steps)
	return true
}

// budget accounts for the memory and work of a command while it runs.
type budget struct {
	c     *call.WriteCall
	bytes int64 // The size of the value so far.
	steps int64
}

// Reserve implements sketch.Budget.
func (b *budget) Reserve(bytes int64) error {
	if bytes > sketch.MaxBytes {
		return sketch.ErrTooLarge
	}
	if !b.c.Reserve(b.bytes + bytes) {
		return errMemory
	}
	b.bytes += bytes
	b.Spend(bytes / bytesPerStep)
	return nil
}

// Spend implements sketch.Budget.
func (b *budget) Spend(steps int64) {
	b.steps += steps
	b.c.AddWork(steps)
}

// reserve checks the only allocation of a command, or writes the error.
func reserve(c *call.WriteCall, bytes int64) bool { return !failed(c, (&budget{c: c}).Reserve(bytes)) }
