package fsm

import (
	"testing"

	"github.com/quorate/quorate/fsm/script"
)

func TestCachedScriptsMoveWithTheLastSlots(t *testing.T) {
	x := newMover(t, 1)
	x.begin()
	if x.out.TakesLastSlots() {
		t.Error("a migration of some slots is reported as taking the last ones")
	}
	send := func(sources ...string) {
		t.Helper()
		for _, source := range sources {
			x.from.do(0, [][]byte{[]byte("EVAL"), []byte(source), []byte("0")})
		}
		for more := true; more; {
			var err error
			if more, err = x.piece(x.out.NextScripts); err != nil {
				t.Fatal(err)
			}
		}
		for _, source := range sources {
			s, err := script.New(source)
			if err != nil {
				t.Fatal(err)
			}
			x.to.want("SCRIPT EXISTS "+s.SHA, "*1\r\n:1\r\n")
		}
		x.to.compare()
	}
	send("return 1", "return 2")
	send("return 3")
	x.from.doWords("SCRIPT FLUSH")
	send("return 4", "return 5", "return 6", "return 7")
}
