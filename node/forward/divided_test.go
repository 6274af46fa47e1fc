package forward

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/resp"
)

func TestJoinReplies(t *testing.T) {
	for parts, want := range map[string]string{
		"*2\r\n:1\r\n:3\r\n*1\r\n-ERR x\r\n": "*3\r\n:1\r\n-ERR x\r\n:3\r\n",
		"-OOM x\r\n-OOM x\r\n":               "-OOM x\r\n",
		"*2\r\n:1\r\n:3\r\n-TRYAGAIN x\r\n":  "-UNCERTAIN ",
		"-UNCERTAIN x\r\n-CLUSTERDOWN x\r\n": "-UNCERTAIN ",
	} {
		w := &resp.Writer{Proto: 2}
		if joinReplies(w, resp.Split([]byte(parts)), []int{0, 1, 0}); !strings.HasPrefix(string(w.Buf), want) {
			t.Errorf("%q: got %q, want %q", parts, w.Buf, want)
		}
	}
}
