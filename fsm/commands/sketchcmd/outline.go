package sketchcmd

import (
	"fmt"
	"io"

	"github.com/quorate/quorate/fsm/commands/sketchcmd/sketch"
)

// This file serves the comparison of a backup with a server (tool/backup), where one side comes
// from Redis. The same commands can leave a t-digest or Top-K in a different internal state there,
// so comparing whole values would report false differences.

// Outline writes the part of the state that is equal in Quorate and Redis after the same commands.
// It returns false for types whose whole state is equal.
func (o *object) Outline(w io.Writer, _ []byte, _ bool) bool {
	switch s := o.content.(type) {
	case *sketch.TDigest:
		lowest, highest := s.Range()
		fmt.Fprintln(w, s.Compression, s.Weight, lowest, highest)
	case *sketch.TopK: // Its counters decay at random.
		fmt.Fprintln(w, s.TopKOptions, len(s.List()) > 0)
	default:
		return false
	}
	return true
}
