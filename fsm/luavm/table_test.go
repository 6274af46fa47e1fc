package luavm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/quorate/quorate/test/seeds"
)

// keysOf returns the keys of a table in traversal order, with strings and numbers apart.
func keysOf(t *Table) (names []string, numbers int) {
	for key, _ := t.After(Value{}); !key.IsNil(); key, _ = t.After(key) {
		if key.IsNumber() {
			numbers++
		} else {
			names = append(names, key.Str())
		}
	}
	return names, numbers
}

func TestAssigningNilDoesNotInsert(t *testing.T) {
	table := NewState().NewTable(0, 2)
	table.SetField("x", Value{})
	table.SetField("y", Int(5))
	table.SetField("x", Int(1))
	if names, _ := keysOf(table); !slices.Equal(names, []string{"y", "x"}) {
		t.Errorf("got %q", names)
	}
}

// TestTableAgainstModel compares a table with a map and a list of names in insertion order. A name
// that has been deleted may return at any position, so the model stops tracking its order.
func TestTableAgainstModel(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.New(t), 0))
	for range 200 {
		table, size := NewState().NewTable(r.IntN(5), r.IntN(5)), 1+r.IntN(100)
		values, deleted := map[any]float64{}, map[string]bool{}
		var order []string
		for step := 1; step <= 300; step++ {
			n := r.IntN(size)
			name := fmt.Sprint("k", n)
			var id any = name
			key := String(name)
			if r.IntN(2) == 0 {
				f := float64(n) * []float64{1, 1, -1, 0.5, 1e6}[r.IntN(5)]
				id, key = f, Number(f)
			}
			_, present := values[id]
			if r.IntN(3) == 0 {
				table.Set(key, Value{})
				delete(values, id)
				deleted[name] = deleted[name] || present && key.IsString()
			} else {
				table.Set(key, Int(step))
				if values[id] = float64(step); !present && key.IsString() {
					order = append(order, name)
				}
			}
			if got := table.Get(key).Float(); got != values[id] {
				t.Fatalf("%v is %v, want %v", id, got, values[id])
			}
			names, numbers := keysOf(table)
			if len(names)+numbers != len(values) {
				t.Fatalf("a traversal found %d keys, want %d", len(names)+numbers, len(values))
			}
			untracked := func(name string) bool { return deleted[name] }
			if order = slices.DeleteFunc(order, untracked); !slices.Equal(slices.DeleteFunc(names, untracked), order) {
				t.Fatalf("the order is %q, want %q", names, order)
			}
			if n := table.Len(); n > 0 && table.GetInt(n).IsNil() || !table.GetInt(n+1).IsNil() {
				t.Fatalf("the length %d is not a border", n)
			}
		}
	}
}
