package remote

import "testing"

func TestNameThatIsAnID(t *testing.T) {
	all := []*Database{{ID: 1, Name: "2"}, {ID: 2, Name: "orders"}, {ID: 3, Name: "3"}, {ID: 4, Name: "2026"}}
	for which, want := range map[string]int{"2": 0, "db:2": 2, "1": 1, "3": 3, "2026": 4} {
		if d, err := find(all, which); (err != nil) != (want == 0) || err == nil && d.ID != want {
			t.Errorf("%s finds %v, %v", which, d, err)
		}
	}
}
