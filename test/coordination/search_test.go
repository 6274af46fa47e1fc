package coordination

import (
	"slices"
	"strings"
	"testing"
)

// A rule is a part of a protocol that a search can remove.
type rule string

// rules is the set of all rules except at most one.
type rules struct{ removed rule }

func (r rules) has(x rule) bool { return x != r.removed }

// A guarantee is a property that the models check. The package comment defines them.
type guarantee string

// needs maps each rule that a case tests to the guarantee that must fail without it.
type needs map[rule]guarantee

// The phases of an activity in a model, such as a request or an outage.
const (
	notBegun = iota
	underWay
	finished
)

// A transition changes a state atomically. It is disabled where it leaves the state unchanged.
type transition[S any] struct {
	name     string
	optional bool
	apply    func(*S)
}

// A model is a finite state machine. Keep its state small: the search stores every one.
type model[S comparable] struct {
	rules
	start       S
	transitions []transition[S]
	invariant   func(*S) // Checks every state. It may be nil.
	quiescent   func(*S) // Checks states in which only events are enabled. It may be nil.
	violated    guarantee
}

// step adds a transition that the server eventually takes.
func (m *model[S]) step(name string, apply func(*S)) {
	m.transitions = append(m.transitions, transition[S]{name, false, apply})
}

// event adds a transition that may never happen, such as a client's command or a fault.
func (m *model[S]) event(name string, apply func(*S)) {
	m.transitions = append(m.transitions, transition[S]{name, true, apply})
}

// require records the first violation of the running transition or check.
func (m *model[S]) require(g guarantee, holds bool) {
	if !holds && m.violated == "" {
		m.violated = g
	}
}

// search visits all states breadth-first. It returns their number and a shortest trace that
// violates the wanted guarantee, or any guarantee if wanted is empty. The trace is empty if there
// is no such violation.
func (m *model[S]) search(wanted guarantee) (states int, trace string) {
	type node struct {
		state       S
		parent, via int32
	}
	nodes, seen := []node{{state: m.start}}, map[S]bool{m.start: true}
	var s S
	fails := func(f func(*S)) bool {
		if m.violated = ""; f != nil {
			f(&s)
		}
		return m.violated != "" && (wanted == "" || m.violated == wanted)
	}
	traceTo := func(at int32, names ...string) string {
		for ; at > 0; at = nodes[at].parent {
			names = append(names, m.transitions[nodes[at].via].name)
		}
		slices.Reverse(names)
		return string(m.violated) + " fails after: " + strings.Join(names, "; ")
	}
	for at := int32(0); int(at) < len(nodes); at++ {
		from, busy := nodes[at].state, false
		if s = from; fails(m.invariant) {
			return len(nodes), traceTo(at)
		}
		for i, t := range m.transitions {
			if fails(t.apply) {
				return len(nodes), traceTo(at, t.name)
			}
			if s == from {
				continue
			}
			busy = busy || !t.optional
			if m.violated == "" && !seen[s] {
				seen[s] = true
				nodes = append(nodes, node{s, at, int32(i)})
			}
			s = from
		}
		if !busy && fails(m.quiescent) {
			return len(nodes), traceTo(at)
		}
	}
	return len(nodes), ""
}

// verify checks that a case passes with all rules, and fails without each rule that it tests.
func verify[S comparable](t *testing.T, name string, build func(rules) *model[S], tested needs) {
	t.Run(name, func(t *testing.T) {
		states, trace := build(rules{}).search("")
		if trace != "" {
			t.Fatalf("with all rules, %s", trace)
		}
		t.Logf("%d states", states)
		for r, g := range tested {
			if _, trace := build(rules{r}).search(g); trace == "" {
				t.Errorf("without %q, %s still holds", r, g)
			} else {
				t.Logf("without %q, %s", r, trace)
			}
		}
	})
}
