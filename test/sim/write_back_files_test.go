package sim

import (
	"bytes"
	"fmt"
	"io"
	"testing"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// TestFilesHaveWriteBacks writes a file just after a cross-shard transaction was acknowledged, while
// its values are still on their way to the participants.
func TestFilesHaveWriteBacks(t *testing.T) {
	onShards(t, 4, rules.Newest, func(t *testing.T, c *cluster) {
		for i := range c.members {
			c.slowly(i)
		}
		for i, key := range []string{"a", "b", "c"} {
			n, value := c.nodeAt(i), fmt.Sprint("saved ", i)
			c.expectReplies(i, "+OK", opOf("MSET", "a", value, "b", value, "c", value))
			var saved bytes.Buffer
			if err := n.Files.Dump(&saved, fsm.File{}, nil, nil); err != nil || bytes.Count(saved.Bytes(), []byte(value)) != 3 {
				t.Errorf("node %d saved %q, %v", i, saved.Bytes(), err)
			}

			c.expectReplies(i, "+OK", opOf("MSET", "a", "latest", "b", "latest", "c", "latest"))
			file, _, redirect, err := n.Files.Backup(int(hashslot.Of([]byte(key))), fsm.File{})
			if file == nil {
				t.Fatal(redirect, err)
			}
			content, err := io.ReadAll(file)
			if file.Close(); err != nil || !bytes.Contains(content, []byte("latest")) {
				t.Errorf("the backup of %s is %q, %v", key, content, err)
			}
		}
	})
}
