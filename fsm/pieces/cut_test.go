package pieces

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/stamp"
)

// TestCut has pieces as slot, number in it, and the letters of bonds, each of which has two parts.
func TestCut(t *testing.T) {
	life := stamp.LifeOf(0, 1)
	at := func(n byte) stamp.Stamp { return stamp.First(life) + stamp.Stamp(n-'0')<<12 }
	for have, want := range map[string]string{
		"12 11 22":            "11 12",
		"11a 12 21":           "21",
		"11a 12 21a":          "11 12 21",
		"11a 22a":             "",
		"11a 12b 21b 22a":     "11 12 21 22",
		"11a 12b 21b 31c 41c": "31 41",
		"11a 21a 22b 12c 31c": "11 12 21 31",
		"10a 21a 11":          "11",
	} {
		var all []*Piece
		for word := range strings.FieldsSeq(have) {
			p := &Piece{Slot: uint16(word[0] - '0'), Before: at(max(word[1]-1, '0')), Stamp: at(word[1])}
			for _, letter := range word[2:] {
				p.Bonds = append(p.Bonds, Bond{uint64(letter), 2})
			}
			all = append(all, p)
		}
		var got []string
		for _, p := range Cut(all, func(uint16) stamp.Vector { return stamp.Vector{{Stamp: at('0')}} }) {
			got = append(got, fmt.Sprintf("%d%d", p.Slot, p.Stamp>>12-1))
		}
		if strings.Join(got, " ") != want {
			t.Errorf("of %s: %v, and not %s", have, got, want)
		}
	}
}
