package relay

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/ports"
)

// echo answers what it gets until the test ends.
func echo(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer c.Close()
				io.Copy(c, c)
			}()
		}
	}()
	return l.Addr().String()
}

// TestRelay: connections reach a member that is up, go on when the port is given up, and are limited.
func TestRelay(t *testing.T) {
	free, err := ports.Free(1, 0)
	if err != nil {
		t.Fatal(err)
	}
	port := free[0]
	dir := t.TempDir()
	path := filepath.Join(dir, "relay.json")
	configure := func(ports map[int]Route) {
		t.Helper()
		b, err := json.Marshal(&Config{Address: "127.0.0.1", PIDFile: filepath.Join(dir, "pid"), Ports: ports})
		if err == nil {
			err = state.WriteFile(path+".new", b)
		}
		if err == nil { // Two quick changes can have the same modification time.
			err = errors.Join(os.Chtimes(path+".new", time.Unix(1, 0), time.Unix(1, 0)), os.Rename(path+".new", path))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	configure(map[int]Route{port: {Members: []string{"127.0.0.1:1", echo(t)}, Clients: 2}})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- Run(ctx, path, hclog.NewNullLogger()) }()
	at := net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
	dial := func() (c net.Conn, err error) {
		for range 500 {
			if c, err = net.Dial("tcp", at); err == nil {
				return c, nil
			}
			time.Sleep(10 * time.Millisecond)
		}
		return nil, err
	}
	say := func(c net.Conn, text string) string {
		t.Helper()
		c.SetDeadline(time.Now().Add(10 * time.Second))
		if _, err := c.Write([]byte(text)); err != nil {
			t.Fatal(err)
		}
		b := make([]byte, 4)
		if _, err := io.ReadFull(c, b); err != nil {
			t.Fatal(err)
		}
		return string(b)
	}
	var all []net.Conn
	for _, want := range []string{"ping", "ping", "-ERR"} {
		c, err := dial()
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if got := say(c, "ping"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		all = append(all, c)
	}
	configure(map[int]Route{})
	poll.NoError(t, time.Minute, "the port is free", func() error {
		l, err := net.Listen("tcp", at) // a member begins here
		if err == nil {
			l.Close()
			return nil
		}
		return err
	})
	if got := say(all[0], "pong"); got != "pong" {
		t.Errorf("after the port was given up: %q", got)
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

// fullListener fails as one does when the process has no descriptors left, for so many times.
type fullListener struct {
	net.Listener
	left int
}

func (l *fullListener) Accept() (net.Conn, error) {
	if l.left--; l.left < 0 {
		return nil, net.ErrClosed
	}
	return nil, syscall.EMFILE
}

// TestNoDescriptors: that clients can't be let in is said once, however often they try. Nobody would make the log short.
func TestNoDescriptors(t *testing.T) {
	var said strings.Builder
	r := &relay{log: hclog.New(&hclog.LoggerOptions{Output: &said})}
	r.accept(10000, &fullListener{left: 10})
	if n := strings.Count(said.String(), "\n"); n != 1 {
		t.Errorf("%d lines: %s", n, said.String())
	}
}
