package regions

import (
	"testing"

	"github.com/quorate/quorate/fsm"
)

func TestSwapIsRefusedAnywhereInPipeline(t *testing.T) {
	r := newNode(t, membershipOf(eu), &fakeServer{})
	r.sessions.opt.Config = loadConfig(t) // Without a secret, there is no startup check.
	set, swap := operation("SET k v"), operation("SWAPDB 0 1")
	u := &fsm.Unit{Ops: []fsm.Op{swap, set, swap, set, swap}, Reply: newReply()}
	for len(u.Ops) > 0 {
		if err := r.sessions.Do(u); err != nil {
			t.Fatal(err)
		}
		u.Ops, u.Ran = u.Ops[len(u.Attempted()):], 0
	}
	const ok, refused = "+OK\r\n", "-" + errSwap + "\r\n"
	if got, want := string(u.Reply.Buf), refused+ok+refused+ok+refused; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
