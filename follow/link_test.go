package follow

import (
	"bufio"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/aof"
	"github.com/quorate/quorate/fsm"
)

// TestSaysVersion: Valkey 9 sends hashes whose fields expire only to who says a version that knows them. A server that doesn't know the option
// is followed all the same.
func TestSaysVersion(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	said := make(chan []string, 1)
	go func() { // ends with the connection
		var all []string
		defer func() { said <- all }()
		conn, err := l.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		for r := aof.NewReader(bufio.NewReader(conn)); ; {
			args, err := r.Next()
			if err != nil {
				return
			}
			var words []string
			for _, a := range args {
				words = append(words, string(a))
			}
			line, reply := strings.Join(words, " "), "+OK\r\n"
			if all = append(all, line); strings.HasPrefix(line, "REPLCONF version") {
				reply = "-ERR Unrecognized REPLCONF option: version\r\n"
			}
			if _, err := conn.Write([]byte(reply)); err != nil {
				return
			}
		}
	}()
	f := &Follower{o: Options{Access: func() Access { return Access{Port: 1, Timeout: 10 * time.Second} }}, log: hclog.NewNullLogger()}
	link, err := f.dial(t.Context(), &fsm.Following{Host: "127.0.0.1", Port: l.Addr().(*net.TCPAddr).Port})
	if err != nil {
		t.Fatal(err)
	}
	link.close()
	if all := <-said; !slices.Contains(all, "REPLCONF version 9.0.0") {
		t.Errorf("it says %q", all)
	}
}

// TestMalformedPsyncReplies checks that a source's invalid reply is an error, not a panic.
func TestMalformedPsyncReplies(t *testing.T) {
	for _, reply := range []string{" ", "\t ", "+", "-", "+CONTINUE", "+FULLRESYNC", "+FULLRESYNC a b"} {
		near, far := net.Pipe()
		go func() { // Exits when the link is closed.
			defer far.Close()
			if _, err := aof.NewReader(bufio.NewReader(far)).Next(); err == nil {
				_, _ = far.Write([]byte(reply + "\r\n"))
			}
		}()
		l := newLink(near, 10*time.Second)
		if _, _, err := l.psync(fsm.Following{}); err == nil || !strings.Contains(err.Error(), "PSYNC") {
			t.Errorf("reply %q: got %v, want an error about PSYNC", reply, err)
		}
		l.close()
	}
}
