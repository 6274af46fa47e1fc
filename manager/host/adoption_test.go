package host

import (
	"context"
	"slices"
	"testing"

	"github.com/quorate/quorate/manager/state"
)

func (f *fake) Stop(_ context.Context, name string) error {
	f.gone = append(f.gone, "stopped "+name)
	return nil
}

// TestCanceledAdoptionKeepsData checks that a stopped member can start again until the server has
// been returned.
func TestCanceledAdoptionKeepsData(t *testing.T) {
	h, f, s := machine(t)
	h.Apply(s, 1)
	d := s.Databases[1]
	d.Adoption, d.MemberOn(1).Empty = &state.Adoption{Off: true}, true
	for range 2 {
		if err := h.Sweep(t.Context(), s, 1); err != nil {
			t.Fatal(err)
		}
		d.Status = state.Deleting
	}
	if want := []string{"stopped database-1-4", "deleted database-1-4"}; !slices.Equal(f.gone, want) {
		t.Errorf("got %q, want %q", f.gone, want)
	}
}
