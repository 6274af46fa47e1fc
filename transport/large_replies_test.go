package transport

import (
	"testing"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/budget"
	"github.com/quorate/quorate/resp"
)

// TestMeasuredRepliesAreDropped checks that a batch whose replies were only measured runs again
// from its beginning, whatever share the session holds. In a server, that share depends on how
// quickly the client has read earlier replies.
func TestMeasuredRepliesAreDropped(t *testing.T) {
	const earlier, incomplete, missing = "+OK\r\n", "$1\r\na\r\n", 100
	for _, held := range []int64{0, missing / 2, missing + int64(len(incomplete)), 10 * missing} {
		var large largeReplies
		large.replies.Budget = budget.New(1 << 20)
		large.charge(held)
		out := &resp.Writer{Buf: []byte(earlier + incomplete)}
		again := large.awaitRoom(&fsm.Unit{Missing: missing}, out, &replyBuffer{}, len(earlier))
		if !again || string(out.Buf) != earlier {
			t.Errorf("with a share of %d bytes, again is %v and the buffer has %q", held, again, out.Buf)
		}
	}
}
