package control

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/manager/place"
	"github.com/quorate/quorate/manager/state"
)

// TestWitness: one of three copies becomes a witness, and a copy again while another one is missed or when its owner says so.
func TestWitness(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, m := settled(t)
		expect := func(what string, machine int, members ...int) {
			t.Helper()
			time.Sleep(10 * time.Second)
			d, got := c.State().Databases[1], 0
			if w := d.Witness(); w != nil {
				got = w.Machine
			}
			if got != machine || !slices.Equal(on(c.State()), members) || d.Status != state.Active || d.Reason != "" {
				t.Fatalf("%s: it is on %v with its witness on %d, and %s: %s", what, on(c.State()), got, d.Status, d.Reason)
			}
		}
		expect("what stands", 0, 1, 2, 3)
		c.Set(t, func(s *state.State) {
			d := s.Databases[1]
			d.Wanted.Witness, d.Wanted.Size, d.Release = true, 200<<20, "0.6.0"
			for _, at := range s.Machines {
				at.Memory = 1 << 30
			}
		})
		expect("its owner wants a witness", 3, 1, 2, 3)
		if s := c.State(); place.Free(s, 3) <= place.Free(s, 2) {
			t.Error("the witness takes as much memory as a copy")
		}
		m.SetAway(2, promoteAfter/2)
		expect("a machine restarts", 3, 1, 2, 3)
		c.Set(t, func(s *state.State) { s.Machines[3].Memory = 128 << 20 })
		m.SetAway(2, 2*promoteAfter)
		expect("there is no room for the data", 3, 1, 2, 3)
		c.Set(t, func(s *state.State) { s.Machines[3].Memory = 1 << 30 })
		expect("a machine stays away", 0, 1, 2, 3)
		if did := m.Did(); !strings.Contains(did[len(did)-1], "quorate-witness no") {
			t.Errorf("the witness wasn't told: %q", did)
		}
		m.SetAway(2, time.Hour)
		expect("it is replaced", 4, 1, 3, 4)
		c.Set(t, func(s *state.State) { s.Databases[1].WitnessOn = 1 })
		expect("a copy moves to the witness's machine", 1, 1, 3, 4)
		c.Set(t, func(s *state.State) { s.Databases[1].Wanted.Witness = false })
		expect("its owner wants three copies", 0, 1, 3, 4)
	})
}
