package demo

import (
	"context"
	"fmt"
	"slices"
)

// This file is the last step of "quorate demo", which kills the primary of three nodes while
// clients write. It verifies that every node still returns every acknowledged write.

const (
	// batchSize is the number of keys in one read.
	batchSize = 2000
	// shownLosses is the number of lost writes that the report lists.
	shownLosses = 5
)

// A reader returns the values of keys as one node sees them: a string, or nil for a missing key.
type reader func(ctx context.Context, keys []string) ([]any, error)

// A loss is an acknowledged write that a node did not return.
type loss struct {
	write
	node int
	got  any
}

func (l loss) String() string {
	if l.got == nil {
		return fmt.Sprintf("%s is missing on node %d", l.key, l.node)
	}
	return fmt.Sprintf("%s is %q on node %d, but was set to %q", l.key, l.got, l.node, l.value)
}

// check reads every write through every reader. It returns one loss for each write that is missing
// or has the wrong value on at least one node.
func check(ctx context.Context, writes []write, readers []reader) (losses []loss, err error) {
	for batch := range slices.Chunk(writes, batchSize) {
		keys := make([]string, len(batch))
		for i, w := range batch {
			keys[i] = w.key
		}
		lost := make([]bool, len(batch))
		for r, read := range readers {
			values, err := read(ctx, keys)
			if err != nil {
				return nil, err
			}
			if len(values) != len(keys) {
				return nil, fmt.Errorf("node %d returned %d values for %d keys", r+1, len(values), len(keys))
			}
			for i, w := range batch {
				if values[i] != w.value && !lost[i] {
					lost[i] = true
					losses = append(losses, loss{w, r + 1, values[i]})
				}
			}
		}
	}
	return losses, nil
}

// report prints the result of the demo, and returns an error if any write was lost.
func report(screen *display, p progress, losses []loss) error {
	screen.print("")
	screen.print("Acknowledged writes:    " + thousands(p.acknowledged))
	screen.print("Lost writes:            " + thousands(len(losses)))
	for _, l := range losses[:min(len(losses), shownLosses)] {
		screen.print("  " + l.String())
	}
	screen.print("Pause after the kill:   " + milliseconds(p.pause))
	screen.print("Unacknowledged writes:  " + thousands(p.failed) + " (the client got an error or no reply)")
	screen.print("")
	if len(losses) > 0 {
		return fmt.Errorf("lost %s of %s acknowledged writes; please report this as a bug in Quorate",
			thousands(len(losses)), thousands(p.acknowledged))
	}
	return nil
}
