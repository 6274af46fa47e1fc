package plain

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

func TestLargeMessage(t *testing.T) {
	message := strings.Repeat("x", 17<<20)
	onPlainTopologies(t, func(t *testing.T, c *harness.Cluster, node, other int) {
		for _, prefix := range []string{"", "S"} {
			subscriber := e2e.DialNode(t, c, other)
			e2e.Do(t, subscriber, prefix+"SUBSCRIBE", "news")
			if expectRaw(t, e2e.DialNode(t, c, node), ":1\r\n", prefix+"PUBLISH", "news", message); t.Failed() {
				return
			}
			reply, err := subscriber.Receive()
			if e2e.Must(t, err); !strings.HasSuffix(string(reply.Raw), message+"\r\n") {
				t.Errorf("the subscriber has received %.80q", reply.Raw)
			}
		}
	})
}
