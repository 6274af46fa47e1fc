package sketchcmd

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/commands/sketchcmd/sketch"
)

// This file has the shared handler of the commands that add items to a Bloom or cuckoo filter, such
// as BF.MADD and CF.INSERT. Each item succeeds or fails separately, for example if the filter is
// full. The effect, which is the command that append-only files and other regions receive, omits
// the failed items. If creating the filter has propagated an effect of its own, the command is no
// longer propagated by default, so the items need an explicit effect too.

// insertion holds the arguments of a command that adds items to a filter.
type insertion[O options] struct {
	options O // For a missing key.
	key     presence
	items   [][]byte // The last arguments.
}

// Bytes returns the size of the filter that is created if the key is missing.
func (in insertion[O]) Bytes() int64 {
	if in.key == required {
		return 0
	}
	return in.options.Bytes()
}

// inserter implements such a command.
type inserter[O options, T filter] struct {
	kind  *kind
	event string
	shape shape
	parse func(*parser) insertion[O]
	build func(O) T
	add   func(T, []byte, sketch.Budget) (bool, error)
	reply func(c *call.WriteCall, added bool, err error)
}

// entry returns the command's table entry.
func (r *inserter[O, T]) entry(spec command.Spec) *call.Command {
	r.event, r.shape, spec.Flags = strings.ToLower(spec.Name), spec.Arity < 0, fastWrite
	return &call.Command{Write: r.write, Needs: creationNeeds(r.parse), MayNeed: hasCapacity, Reserves: true, Spec: spec}
}

// hasCapacity reports whether the arguments may create a large filter.
func hasCapacity(args [][]byte) bool {
	return slices.ContainsFunc(args, func(arg []byte) bool { return call.IsWord(arg, "CAPACITY") })
}

func (r *inserter[O, T]) write(c *call.WriteCall) {
	p, b := newCreationParser(c), &budget{c: c}
	in := r.parse(p)
	if len(in.items) == 0 {
		p.fail(call.ErrArity(r.event))
	}
	if p.failed(&c.Request) {
		return
	}
	f, ok := modify[filter](c, r.kind, in.key)
	if !ok || f == nil && failed(c, b.Reserve(in.Bytes())) {
		return
	}
	propagated := false
	if f == nil { // The first item always fits, so addAll announces the key.
		f = r.build(in.options)
		propagated = r.kind.create(c, f)
	}
	b.bytes = f.MemUsage()
	r.shape.begin(&c.Request, len(in.items))
	first := len(c.Args) - len(in.items)
	var effect itemEffect
	if propagated {
		effect = slices.Clone(c.Args[:first])
	}
	r.addAll(c, f.(T), first, b, effect)
}

func (r *inserter[O, T]) addAll(c *call.WriteCall, f T, first int, b *budget, effect itemEffect) {
	anyAdded := false
	for i, item := range c.Args[first:] {
		added, err := false, errWork
		if b.steps < maxSteps {
			b.Spend(f.Cost())
			added, err = r.add(f, item, b)
		}
		r.reply(c, added, err)
		anyAdded = anyAdded || added
		effect.note(c.Args, first+i, first+i+1, err)
	}
	if anyAdded {
		effect.announce(c, r.event)
	}
}
