package node

import (
	"testing"

	"github.com/quorate/quorate/slots"
)

// TestChangesWaitForFirstMap changes the slot map of nodes that are only just becoming clustered.
func TestChangesWaitForFirstMap(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startAlone(t, 2)
		for _, n := range c.nodes {
			n.Ready(t.Context())
		}
		if err := c.nodes[0].Slots.PlaceLeaders(t.Context(), slots.Dense); err != nil {
			t.Errorf("placing primaries: %v", err)
		}
		n := c.nodes[1]
		if err := n.Bootstrap.EnsureClustered(); err != nil {
			t.Fatal(err)
		}
		users := slots.Users{Revision: 1, All: []slots.User{{Name: []byte("app"), Rules: []byte("on")}}}
		if err := n.Settings.SetUsers(t.Context(), users); err != nil {
			t.Errorf("setting users: %v", err)
		}
	})
}
