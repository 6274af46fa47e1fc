package knob

import (
	"math/rand/v2"
	"strings"
	"testing"
)

func TestDrawnSettingsParse(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	var smallest, largest values
	production := 0
	for range 2000 {
		v, err := parse(strings.Join(Draw(r.IntN), ","))
		if err != nil {
			t.Fatal(err)
		}
		if v == (values{}) {
			production++
		}
		for k, n := range v {
			if n > 0 && (smallest[k] == 0 || n < smallest[k]) {
				smallest[k] = n
			}
			largest[k] = max(largest[k], n)
		}
	}
	if production < 300 || production > 500 {
		t.Errorf("%d of 2000 draws keep all production values", production)
	}
	for k, r := range Ranges {
		if r.Name == "" || smallest[k] > r.Least*3/2 || largest[k] < r.Most*2/3 || largest[k] > r.Most {
			t.Errorf("knob %d, %v, was drawn from %d to %d", k, r, smallest[k], largest[k])
		}
	}
}

func TestInvalidSettings(t *testing.T) {
	for _, text := range []string{"nothing=1", "large-data", "large-data=x", "large-data=1", "batch-ops=2,=3"} {
		if _, err := parse(text); err == nil {
			t.Errorf("%q is accepted", text)
		}
	}
}
