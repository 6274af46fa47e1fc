package transport

import (
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
)

// TestSkippedCommand begins to skip at every byte, and then delivers the rest in parts of every size.
func TestSkippedCommand(t *testing.T) {
	const name, next = "*4\r\n$4\r\nMSET\r\n", "*1\r\n$4\r\nPING\r\n"
	const command = name + "$0\r\n\r\n$14\r\n" + next + "\r\n$1\r\n*\r\n"
	for cut := len(name); cut < len(command); cut++ {
		for step := 1; step < len(command); step++ {
			var got [][]string
			in := input{total: new(atomic.Int64)}
			receive := func(part string) {
				in.compact()
				in.buf = append(in.buf, part...)
				for args, more, _ := in.next(frameLimits{maxBulk: 100}); more; args, more, _ = in.next(frameLimits{maxBulk: 100}) {
					got, in.oversized = appendCommand(got, args), nil
				}
			}
			receive(command[:cut])
			in.skipCommand()
			for rest := command[cut:] + next; rest != ""; rest = rest[min(step, len(rest)):] {
				receive(rest[:min(step, len(rest))])
			}
			if want := [][]string{{"MSET"}, {"PING"}}; !reflect.DeepEqual(got, want) {
				t.Fatalf("cut at %d, parts of %d bytes: got %q", cut, step, got)
			}
		}
	}
}

// TestBlockedClientGivesUpShare blocks a client whose small request has needed a share, and which has
// sent more.
func TestBlockedClientGivesUpShare(t *testing.T) {
	s, _, addr := plainServer(t)
	s.Limits().LargeRequests.Store(1 << 20)
	s.inputBytes.Add(2 << 20) // The buffers of other clients.
	worker, value := dial(t, addr), strings.Repeat("x", 5000)
	worker.do("SET k "+value+"\r\nBLPOP q 0\r\nSET k "+value[:3000], "+OK\r\n")
	eventually(t, "the worker blocks", func() bool { return s.Stats().Blocked == 1 })
	large := encode([][]byte{[]byte("SET"), []byte("k"), make([]byte, 2<<20)})
	if out := everything(t, addr, large); out != "+OK\r\n" {
		t.Errorf("the large request got %q", out)
	}
}
