package jsonpath

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/jsondoc"
	"github.com/quorate/quorate/test/seeds"
)

// A modelNode is a mutable value. Its text is a scalar, a pair of brackets, or empty once deleted.
type modelNode struct {
	key, text string
	kids      []*modelNode
	size      int // The length of the text when String was last called.
}

func randomNode(r *rand.Rand, depth int) *modelNode {
	if depth == 0 || r.IntN(4) == 0 {
		return &modelNode{text: []string{"1", "2", "null", `"` + strings.Repeat("x", r.IntN(900)) + `"`}[r.IntN(4)]}
	}
	n := &modelNode{text: []string{"[]", "{}"}[r.IntN(2)]}
	for _, name := range r.Perm(r.IntN(9)) {
		kid := randomNode(r, depth-1)
		if n.kids = append(n.kids, kid); n.text == "{}" {
			kid.key = fmt.Sprintf(`"%c":`, 'a'+name)
		}
	}
	return n
}

func (n *modelNode) String() string {
	for i := 0; n.text == "{}" && n.size <= jsondoc.FlatSize && i < len(n.kids); {
		if last := len(n.kids) - 1; n.kids[i].text == "" {
			n.kids[i], n.kids = n.kids[last], n.kids[:last]
		} else {
			i++
		}
	}
	n.kids = slices.DeleteFunc(n.kids, func(kid *modelNode) bool { return kid.text == "" })
	var parts []string
	for _, kid := range n.kids {
		parts = append(parts, kid.key+kid.String())
	}
	text := n.text[:1] + strings.Join(parts, ",") + n.text[1:]
	n.size = len(text)
	return text
}

func (n *modelNode) choose(selectors []string, descend bool) (found []*modelNode) {
	for _, s := range selectors {
		for i, kid := range n.kids {
			if s == "*" || kid.key == s+":" || s == "?@>1" && kid.text == "2" ||
				kid.key == "" && (s == "0" && i == 0 || s == "-1" && i == len(n.kids)-1 || s == "1::2" && i%2 == 1) {
				found = append(found, kid)
			}
		}
	}
	for i := 0; descend && i < len(n.kids); i++ {
		found = append(found, n.kids[i].choose(selectors, true)...)
	}
	return found
}

func (n *modelNode) randomPath(r *rand.Rand) (path string, found []*modelNode) {
	all := strings.Fields(`* "a" "b" 0 -1 1::2 ?@>1`)
	path, found = "$", []*modelNode{n}
	for range 1 + r.IntN(3) {
		selectors, descend := []string{all[r.IntN(len(all))], all[r.IntN(len(all))]}[r.IntN(2):], r.IntN(3) == 0
		if descend {
			path += ".."
		}
		var next []*modelNode
		for _, n := range found {
			next = append(next, n.choose(selectors, descend)...)
		}
		path, found = path+"["+strings.Join(selectors, ",")+"]", next
	}
	return path, found
}

// TestAgainstModel also checks that a write costs the same on an edited and on a reloaded document.
func TestAgainstModel(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.New(t), 0))
	for range 300 {
		model := randomNode(r, 4)
		root := document(t, model.String())
		for range 8 {
			path, want := model.randomPath(r)
			if got, err := evaluate(path, root); err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
				t.Fatalf("%s: got %d matches, %v; want %d", path, len(got), err, len(want))
			}
			var value jsondoc.Value
			if r.IntN(2) == 0 {
				value = document(t, randomNode(r, 0).text)
			}
			for _, n := range want {
				n.text, n.kids = value.String(), nil
			}
			p, _ := Parse(path)
			var budgets [2]Budget
			for i, v := range []jsondoc.Value{document(t, root.String()), root} {
				root, _ = p.Update(v, &budgets[i], Outermost, func(Match) jsondoc.Value { return value })
				if root.String() != model.String() || budgets[i].Spent() != budgets[0].Spent() {
					t.Fatalf("writing %.20q to %s has the wrong result or cost: %v", value, path, budgets)
				}
			}
		}
	}
}
