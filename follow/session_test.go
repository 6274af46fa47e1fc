package follow

import (
	"bufio"
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/fsm"
)

// TestAcknowledgesBeforeChecking: the other server hears of this one before the file is read, which may take longer than its
// repl-timeout, and goes on with its stream. Nothing is acknowledged that isn't here.
func TestAcknowledgesBeforeChecking(t *testing.T) {
	near, far := net.Pipe()
	said := make(chan string, 1)
	go func() {
		defer close(said)
		defer far.Close()
		in := bufio.NewReader(far)
		words := func(n int) (out []string) {
			for range 2*n + 1 {
				line, _ := in.ReadString('\n')
				out = append(out, strings.TrimSpace(line))
			}
			return out
		}
		words(3) // PSYNC ? -1
		_, _ = far.Write([]byte("+FULLRESYNC " + strings.Repeat("a", 40) + " 1234\r\n$7\r\nno file"))
		w := words(3)
		said <- strings.Join([]string{w[2], w[4], w[6]}, " ")
		_, _ = in.ReadString(0) // until the other side closes
	}()
	l := newLink(near, 10*time.Second)
	s := &session{f: &Follower{o: Options{Dir: t.TempDir(), Databases: 16}, log: hclog.NewNullLogger()}, link: l, at: fsm.Following{Host: "h", Port: 1}, fullSync: &atomic.Bool{}}
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	err := s.run(ctx, &wg)
	cancel()
	l.close()
	wg.Wait()
	if !errors.Is(err, errUnusableFile) {
		t.Errorf("the file is refused by %v", err)
	}
	if got := <-said; got != "REPLCONF ACK 0" {
		t.Errorf("after the file %q is sent", got)
	}
}
