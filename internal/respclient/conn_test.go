package respclient

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

func TestAppendCommand(t *testing.T) {
	got := AppendCommand(AppendCommand(nil, "GET", ""), []byte("a\r\n"))
	if want := "*2\r\n$3\r\nGET\r\n$0\r\n\r\n*1\r\n$3\r\na\r\n\r\n"; string(got) != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestIdleTimeouts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		socket, server := net.Pipe()
		defer socket.Close()
		c := New(socket, small)
		c.SetIdleTimeouts(2*time.Second, 2*time.Second)
		go func() { // A slow server. It ends after its last reply.
			for range 4 {
				time.Sleep(time.Second)
				io.CopyN(io.Discard, server, writeChunk)
			}
			for _, b := range []byte("+OK\r\n") {
				time.Sleep(time.Second)
				server.Write([]byte{b})
			}
			time.Sleep(time.Hour)
			NewReader(server, small).ReadReply()
			io.WriteString(server, "+PONG\r\n")
		}()
		if _, err := c.Write(make([]byte, 4*writeChunk)); err != nil {
			t.Errorf("slow write: %v", err)
		}
		if _, err := c.ReadReply(); err != nil {
			t.Errorf("slow read: %v", err)
		}
		if err := c.Send("PING"); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("stalled write: %v", err)
		}
		if _, err := c.ReadReply(); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("stalled read: %v", err)
		}
		c.SetIdleTimeouts(0, 0)
		if got, err := c.Do("PING"); format(got) != "+PONG" {
			t.Errorf("without timeouts: %q, %v", format(got), err)
		}
	})
}
