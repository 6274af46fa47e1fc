package sim

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/flaky"
)

// TestReplicasFollowAtOnce: who writes and then reads at a replica finds what it has written, as nearly always with Redis, also if no
// other write comes.
func TestReplicasFollowAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, nil)
		defer c.close()
		c.wait("all slots are served", time.Minute, c.served)
		time.Sleep(10 * time.Second) // leadership is where it stays
		for i := range c.members {
			c.nodeAt(i).Reads.NoteReader()
		}
		slot := int(hashslot.Of([]byte("key")))
		previous := "$-1\r\n"
		everywhere := func(value string) (stale error) {
			for i := range c.members {
				w := &resp.Writer{Proto: 2}
				u := &fsm.Unit{Ops: []fsm.Op{{Cmd: byName["GET"], Args: [][]byte{[]byte("GET"), []byte("key")}, Slot: slot}}, Reply: w}
				switch err := c.nodeAt(i).Router.Local(slot).DoStale(u); {
				case err == nil && string(w.Buf) == previous:
					stale = fmt.Errorf("n%d still has %q, want %s", i, w.Buf, value)
				case err != nil || string(w.Buf) != "$1\r\n"+value+"\r\n":
					t.Errorf("n%d has %q, %v, want %s", i, w.Buf, err, value)
				}
			}
			return stale
		}
		for _, value := range []string{"1", "2", "3"} {
			for i := range c.members {
				if _, _, err := do(c.nodeAt(i), "SET", "key", value); err != nil { // nodes that don't lead redirect it
					t.Fatal(err)
				}
			}
			// A replica may be stale, so a late value is a matter of timing. A missing one is not.
			time.Sleep(5 * time.Millisecond)
			if err := everywhere(value); err != nil {
				flaky.Errorf(t, "after 5 ms: %v", err)
			}
			time.Sleep(time.Second)
			if err := everywhere(value); err != nil {
				t.Error(err)
			}
			previous = "$1\r\n" + value + "\r\n"
		}
	})
}
