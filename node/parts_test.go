package node

import (
	"fmt"
	"testing"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
)

// TestParts: a node answers for all keys that clients expect there. After a restart that is the group that another node leads meanwhile, and
// while groups have no leader it is an error.
func TestParts(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startClusterWith(t, 3, func(_ int, o *Options) { o.SpreadAfter = func() time.Duration { return time.Hour } })
		c.wait("all slots are served", c.serves)
		const keys = 60
		for i := range keys {
			c.wait("a write", func() bool { _, err := c.do("SET", fmt.Sprint("k", i), "v"); return err == nil })
		}
		// size adds up DBSIZE of a node's parts.
		size := func(i, lost int) (sum int, problem string) {
			parts, problem := c.nodes[i].Reads.Parts(lost, false)
			for _, p := range parts {
				w, n := &resp.Writer{Proto: 2}, 0
				u := &fsm.Unit{Ops: []fsm.Op{{Cmd: commands["DBSIZE"], Args: [][]byte{[]byte("DBSIZE")}, Slot: -1}}, Reply: w}
				err := error(nil)
				if p.Copy != nil {
					err = p.Copy.Do(u)
				} else {
					err = p.Group.Do(u)
				}
				if _, scan := fmt.Sscanf(string(w.Buf), ":%d", &n); err != nil || scan != nil {
					return 0, fmt.Sprint("ERR ", err, scan)
				}
				sum += n
			}
			return sum, problem
		}
		var full [3]int
		for i := range full {
			full[i], _ = size(i, 0)
		}
		if full[0]+full[1]+full[2] != keys || full[0] == 0 || full[1] == 0 {
			t.Fatalf("the nodes have %d keys of %d", full, keys)
		}
		c.stop(0)
		c.wait("others serve its slots", c.serves)
		c.start(0)
		c.wait("it answers with all keys", func() bool {
			n, problem := size(0, 0)
			if led, _ := c.nodes[0].Reads.PartsLed(); len(led) != 0 { // on a busy machine it can get another one's group for a moment
				return false
			}
			if problem == "" && n != full[0] {
				t.Errorf("%d keys of %d", n, full[0])
			}
			return problem == ""
		})
		if led, problem := c.nodes[0].Reads.PartsLed(); len(led) != 0 || problem != "" {
			t.Errorf("it leads %d groups, %q", len(led), problem)
		}
		c.stop(1)
		c.stop(2)
		if n, problem := size(0, 0); problem == "" {
			t.Errorf("without a majority there are %d keys", n)
		}
	})
}
