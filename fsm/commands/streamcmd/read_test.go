package streamcmd

import (
	"fmt"
	"testing"
)

// TestStreamReadParsing checks the parsed arguments on which blocking depends.
func TestStreamReadParsing(t *testing.T) {
	words := func(line ...string) (args [][]byte) {
		for _, w := range line {
			args = append(args, []byte(w))
		}
		return args
	}
	r, errText := parseStreamRead(words("XREADGROUP", "GROUP", "g", "c", "BLOCK", "25", "COUNT", "-3", "NOACK", "STREAMS", "a", "b", ">", "0"), true)
	if errText != "" {
		t.Fatal(errText)
	}
	got := fmt.Sprintf("%v %q %q %v %d %d %q %q", r.grouped, r.group, r.consumer, r.noAck, r.count, r.block, r.keys, r.ids)
	if want := `true "g" "c" true 0 25 ["a" "b"] [">" "0"]`; got != want {
		t.Errorf("%s, want %s", got, want)
	}
	if r, errText := parseStreamRead(words("XREAD", "STREAMS", "a", "0"), false); errText != "" || r.block != noBlock {
		t.Errorf("%d, %s", r.block, errText)
	}
}
