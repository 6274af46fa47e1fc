package sketchcmd

import (
	"strings"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/commands/sketchcmd/sketch"
)

// This file has the shared handler of BF.RESERVE and the other commands that create a sketch, which
// is a probabilistic structure such as a Bloom filter. A few short arguments can request a very
// large value, and a replica cannot refuse a committed command for lack of memory. A Needs function
// therefore tells the primary in advance how many bytes the command will allocate.

// options are the parameters of a new sketch.
type options interface{ Bytes() int64 }

// creator returns the table entry of a command that creates an empty sketch.
func creator[O options, T sketch.Sketch](k *kind, parse func(*parser) O, build func(O) T, spec command.Spec) *call.Command {
	event := strings.ToLower(spec.Name)
	write := func(c *call.WriteCall) {
		p := newCreationParser(c)
		o := parse(p)
		if p.failed(&c.Request) {
			return
		}
		switch old, ok := modify[sketch.Sketch](c, k, optional); {
		case old != nil:
			c.Error(k.errExists)
		case ok && reserve(c, o.Bytes()):
			k.create(c, build(o))
			changed(c, event)
			c.OK()
		}
	}
	spec.Flags, spec.Complexity = fastWrite, bySize
	return &call.Command{Write: write, Needs: creationNeeds(parse), Reserves: true, Spec: spec}
}

// creationNeeds returns the Needs function of a command that creates its key if it is missing.
func creationNeeds[O options](parse func(*parser) O) func(*call.ReadCall, *call.Command) int64 {
	return func(c *call.ReadCall, _ *call.Command) int64 {
		if c.Peek(c.Args[1]) != nil {
			return 0
		}
		p := newParser(c.Args)
		if bytes := parse(p).Bytes(); p.errText == "" && bytes <= sketch.MaxBytes {
			return bytes
		}
		return 0
	}
}

// replacementNeeds is the Needs function of a command that builds its first key anew.
func replacementNeeds(c *call.ReadCall, _ *call.Command) int64 {
	if e := c.Peek(c.Args[1]); e != nil {
		return int64(e.MemUsage())
	}
	return 0
}
