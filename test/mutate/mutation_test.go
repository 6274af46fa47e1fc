package main

import (
	"slices"
	"strings"
	"testing"
)

func ids(mutations []*mutation) (ids []string) {
	for _, m := range mutations {
		ids = append(ids, m.id)
	}
	return ids
}

// TestIDs checks that IDs are unique, and survive edits to other statements and to the layout.
func TestIDs(t *testing.T) {
	before := ids(mutationsOf(t, "func f(n int) { n++; n++; n = 1 }; func g(n int) { n++ }"))
	if len(slices.Compact(slices.Sorted(slices.Values(before)))) != 4 {
		t.Errorf("want 4 different IDs, got %v", before)
	}
	after := ids(mutationsOf(t, "func e(n int) { n++ }\nfunc f(n int) {\n n--\n n++\n n++\n n   = 1\n}; func g(n int) { n++ }"))
	if !slices.Equal(after[2:], before) {
		t.Errorf("the IDs %v have become %v", before, after[2:])
	}
}

func TestDrawIsReproducible(t *testing.T) {
	source := "func f(n int) {" + strings.Repeat("n = n + 1;", 100) + "}"
	first := ids(draw(mutationsOf(t, source), 1, 10))
	all := mutationsOf(t, source)
	slices.Reverse(all)
	if again := ids(draw(all, 1, 20)); len(again) != 20 || !slices.Equal(again[:10], first) {
		t.Errorf("the draw of 10 is %v, but that of 20 is %v", first, again)
	}
	if other := ids(draw(all, 2, 10)); slices.Equal(other, first) {
		t.Errorf("two seeds have drawn %v", first)
	}
	if n := len(draw(all, 1, 1000)); n != 100 {
		t.Errorf("drew %d mutations of 100 statements", n)
	}
}

// TestDrawIsUniform checks that a statement with four mutations is drawn as often as one with one.
func TestDrawIsUniform(t *testing.T) {
	all := mutationsOf(t, "func f(a, b bool) { if a && b { return }; a = b }")
	counts := map[*mutation]int{}
	for seed := range uint64(4000) {
		counts[draw(all, seed, 1)[0]]++
	}
	for i, want := range []int{500, 500, 500, 500, 2000} {
		if got := counts[all[i]]; got < want*85/100 || got > want*115/100 {
			t.Errorf("%v was drawn %d times, want about %d", all[i], got, want)
		}
	}
}
