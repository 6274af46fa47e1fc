package jsonpath

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/jsondoc"
)

const sample = `{"a":[1,2.0,3,4],"o":{"a":"Alloy","n":2},"p":{"n":2.0,"a":"Alloy"},"$x-y":null,"é\"":true}`

// examples maps a path to its matches in sample, or to a part of its error.
var examples = map[string]string{
	`o.n`: `[2]`, `.a[-1]`: `[4]`, `["o"].['n']`: `[2]`, `$x-y`: `[null]`, `$['\u00e9"']`: `[true]`,
	`$..n`: `[2 2.0]`, `$.a[3,0,9]`: `[4 1]`, `$.a[::-2]`: `[4 2.0]`, `$.a[-3:3]`: `[2.0 3]`, `$.o[0]`: `[]`,
	`$.a[?(@>1 && @<=3 || @==4)]`: `[2.0 3 4]`, `$.a[?!(@>=$.o.n)]`: `[1]`, `$[?@==$.o].n`: `[2 2.0]`,
	`$[?(@.a=~"(?i)^al")].n`: `[2 2.0]`, `$[?(@.a=~"(")]`: `[]`, `$[?@[3]][0]`: `[1]`, `$[?@==null]`: `[null]`,
	``: "expected a name", `$.`: "expected a name", `$[1`: "expected `]`", `$[01]`: "invalid index",
	`$["\u12"]`: "invalid escape", `$["\udc00"]`: "invalid escape", "$.\xff": "UTF-8",
	`$[?length(@)>1]`: "length() is not supported", `$[?@ in [1]]`: `"in" is not supported`,
	"$[?" + strings.Repeat("(", 40): "32 levels",
}

func document(t testing.TB, text string) jsondoc.Value {
	t.Helper()
	v, err := jsondoc.Parse([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func evaluate(path string, root jsondoc.Value) ([]jsondoc.Value, error) {
	p, err := Parse(path)
	if err != nil {
		return nil, err
	}
	return p.Values(root)
}

func TestExamples(t *testing.T) {
	for path, want := range examples {
		got, err := evaluate(path, document(t, sample))
		if err == nil && fmt.Sprint(got) != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, %v; want %s", path, got, err, want)
		}
	}
}

func TestLimits(t *testing.T) {
	deep := strings.Repeat("[", 128) + strings.Repeat("]", 128)
	long := `["` + strings.Repeat("a", 1<<20) + `"]`
	check := func(path, text string, want error) {
		t.Helper()
		if _, err := evaluate(path, document(t, text)); !errors.Is(err, want) {
			t.Errorf("%.60s: got %v, want %v", path, err, want)
		}
	}
	check("$..*..*..*..*..*..x", deep, ErrBudget)
	check("$"+strings.Repeat("[0,0]", 100), deep, ErrBudget)
	check("$..[?$..[?$..[?$..x]]]", deep, ErrBudget)
	check(`$[?@=~"(a?){1000}b"]`, long, ErrBudget)
	check(`$[?@=~"(?i)`+strings.Repeat("[B-\U0001e900]", 400)+`"]`, `["a"]`, ErrBudget)
	check(`$[?@=~@]`, long, errPattern)
	check(`$[?@=~"needle"]`, long, nil)
	check(`$[?@=~"^[a-z.]+@example\\.(com|org)$"]`, "["+strings.Repeat(`"first.last@example.com",`, 30000)+"0]", nil)
	if _, err := Parse(strings.Repeat(".a", maxParts+1)); err == nil {
		t.Error("a path with too many selectors is accepted")
	}
}

// FuzzParse checks that reads and writes agree on the matches of any path.
func FuzzParse(f *testing.F) {
	for path := range examples {
		f.Add(path)
	}
	root := document(f, sample)
	f.Fuzz(func(t *testing.T, path string) {
		p, err := Parse(path)
		if err != nil {
			return
		}
		found, err := p.Values(root)
		if err != nil {
			return
		}
		n := 0
		same, err := p.Update(root, new(Budget), Every, func(m Match) jsondoc.Value {
			if n++; m.Value != found[m.Index] {
				t.Fatalf("match %d is %s, want %s", m.Index, m.Value, found[m.Index])
			}
			return m.Value
		})
		if err == nil && (n != len(found) || same != root || p.Definite() && n > 1) {
			t.Fatalf("%d of %d matches, and the result %s", n, len(found), same)
		}
	})
}
