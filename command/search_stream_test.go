package command

import (
	"bytes"
	"testing"
)

func TestInSearchModule(t *testing.T) {
	for line, want := range map[string][2]bool{
		"SET FT.CREATE 1":                {},
		"_":                              {},
		"ft.create i SCHEMA t TEXT":      {true, false},
		"_FT._CREATEIFNX i SCHEMA t TAG": {true, false},
		"FT.DROPINDEX":                   {true, false},
		"FT.DROPINDEX dd":                {true, false},
		"FT.DROPINDEX i dd":              {true, true},
		"FT._DROPIFX i _FORCEKEEPDOCS":   {true, false},
		"FT.DROP i KEEPDOCS":             {true, false},
		"FT.DROP i":                      {true, true},
		"ft.sugadd k word 1":             {},
		"ft.del i k":                     {true, true},
	} {
		if is, changes := InSearchModule(bytes.Fields([]byte(line))); [2]bool{is, changes} != want {
			t.Errorf("%s: got %v and %v, want %v", line, is, changes, want)
		}
	}
}
