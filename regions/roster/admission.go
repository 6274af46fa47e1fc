package roster

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/fsm/stamp"
)

// A removed region still knows the secret. To keep it out, the membership can list the names that
// may join. Changing the secret instead would cut off each region that misses the change, and the
// removed region could no longer be told to stop taking writes.

// Admission says which regions may join. The zero value admits all.
type Admission struct {
	Version uint64   `json:"version"`         // of two lists, the one with the higher version wins
	Names   []string `json:"names,omitempty"` // sorted; empty: any name
}

// Restrict lets only regions with these names join, or any region if there are none. Regions that
// are members stay members.
func (r *Roster) Restrict(names []string) error {
	next := Admission{r.Admission.Version + 1, slices.Compact(slices.Sorted(slices.Values(names)))}
	if err := next.check(); err != nil {
		return err
	}
	if !slices.Equal(next.Names, r.Admission.Names) {
		r.Admission = next
	}
	return nil
}

// Check returns an error if a region with this name may not join.
func (a *Admission) Check(name string) error {
	if len(a.Names) > 0 && !slices.Contains(a.Names, name) {
		return fmt.Errorf("region %.40q may not join, because only %s may: add it with \"crdb add-instance\" or REGIONS ADMIT",
			name, strings.Join(a.Names, ", "))
	}
	return nil
}

func (a *Admission) check() error {
	if len(a.Names) > 2*stamp.Regions {
		return fmt.Errorf("%d region names are too many: the limit is %d", len(a.Names), 2*stamp.Regions)
	}
	var err error
	for _, name := range a.Names {
		err = errors.Join(err, CheckName(name))
	}
	return err
}

func (a *Admission) merge(other *Admission) {
	if other.Version > a.Version || other.Version == a.Version && slices.Compare(other.Names, a.Names) < 0 {
		*a = *other
	}
}
