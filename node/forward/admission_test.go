package forward

import "testing"

// TestAdmissionLasts checks that a node which has admitted commands, for any reason, keeps admitting them
// when it is loading and knows no primary.
func TestAdmissionLasts(t *testing.T) {
	for name, admit := range map[string]func(n *fakeNode) bool{
		"it is not loading yet": func(n *fakeNode) bool { return n.fw.Admits(false) },
		"it knows the primary": func(n *fakeNode) bool {
			n.blind.Store(false)
			defer n.blind.Store(true)
			return n.fw.Admits(true)
		},
		"it is the primary": func(n *fakeNode) bool {
			n.leads.Store(true)
			defer n.leads.Store(false)
			return n.fw.Admits(true)
		},
	} {
		withPrimary(t, func(t *testing.T, n, _ *fakeNode) {
			n.blind.Store(true)
			if before, during, after := n.fw.Admits(true), admit(n), n.fw.Admits(true); before || !during || !after {
				t.Errorf("the node admits commands at first: %t; when %s: %t; afterwards: %t", before, name, during, after)
			}
		})
	}
}
