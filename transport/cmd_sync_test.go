package transport

import (
	"errors"
	"io"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/test/poll"
)

// TestNewlinesBeforeFile: who waits for a file gets the replies before it at once, and a newline each second.
// For one group's file only those get it who have said that they know it.
func TestNewlinesBeforeFile(t *testing.T) {
	t.Parallel()
	_, source, addr := feedServer(t)
	begun, complete := make(chan bool, 10), make(chan struct{})
	source.serve("the-file", func() {
		begun <- true
		<-complete
	})
	older := dial(t, addr)
	older.do("replconf quorate-slot 0", "+OK\r\n")
	older.send("sync")
	<-begun // before the others count a second
	replica, tool, newer := dial(t, addr), dial(t, addr), dial(t, addr)
	replica.send("ping", "psync ? -1")
	replica.want("+PONG\r\n")
	tool.do("replconf rdb-only 1", "+OK\r\n")
	tool.send("sync")
	newer.do("replconf capa quorate-newlines quorate-slot 0", "+OK\r\n")
	newer.send("sync")
	for _, c := range []*client{replica, tool, newer} {
		c.want("\n\n")
	}
	close(complete)
	older.want("$9\r\none-group")
	for c, want := range map[*client]string{
		replica: "+FULLRESYNC " + strings.Repeat("a", 40) + " 0\r\n$8\r\nthe-file", tool: "$8\r\nthe-file", newer: "$9\r\none-group",
	} {
		b := byte('\n')
		for b == '\n' { // one more may have come in between
			var err error
			if b, err = c.r.ReadByte(); err != nil {
				t.Fatal(err)
			}
		}
		if err := c.r.UnreadByte(); err != nil {
			t.Fatal(err)
		}
		c.want(want)
	}
	newer.do("ping", "+PONG\r\n") // no newline comes later
}

// TestReplicaWaitsForFile: a redis-server attaches although the file takes longer than its repl-timeout.
func TestReplicaWaitsForFile(t *testing.T) {
	t.Parallel()
	path, err := exec.LookPath("redis-server")
	if err != nil {
		t.Skip("redis-server is not installed")
	}
	for _, load := range []string{"disabled", "on-empty-db"} {
		t.Run("repl-diskless-load "+load, func(t *testing.T) {
			t.Parallel()
			_, source, addr := feedServer(t)
			var written atomic.Int32
			source.serve("REDIS0009\xff"+strings.Repeat("\x00", 8), func() { // an empty file, and a slow disk for each of two groups
				time.Sleep(3 * time.Second)
				written.Add(1)
			})
			host, port, err := net.SplitHostPort(addr)
			if err != nil {
				t.Fatal(err)
			}
			dir := t.TempDir()
			socket := filepath.Join(dir, "s")
			replica := exec.Command(path, "--port", "0", "--unixsocket", socket, "--dir", dir, "--save", "", "--replicaof", host, port,
				"--repl-timeout", "3", "--repl-diskless-load", load)
			if err := replica.Start(); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() {
				_ = replica.Process.Kill() // it runs, or has ended by itself
				_ = replica.Wait()
			})
			info := ""
			for deadline := time.Now().Add(40 * time.Second); !strings.Contains(info, "master_link_status:up\r\n"); time.Sleep(20 * time.Millisecond) {
				if time.Now().After(deadline) {
					t.Fatalf("the replica isn't attached: %s", info)
				}
				info = infoOf(socket)
			}
			if n := written.Load(); n != 2 {
				t.Errorf("%d groups were sent to one replica: it has asked again", n)
			}
		})
	}
}

// infoOf returns what INFO replication says at a socket; "": nobody answers yet.
func infoOf(socket string) string {
	c, err := net.Dial("unix", socket)
	if err != nil {
		return ""
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(5 * time.Second)) // else the reads fail
	if _, err := io.WriteString(c, "INFO replication\r\nQUIT\r\n"); err != nil {
		return ""
	}
	b, _ := io.ReadAll(c) // what came before an error says as much
	return string(b)
}

// TestFileIsCanceled checks that a replica's file ends with its connection, because each retry starts another.
func TestFileIsCanceled(t *testing.T) {
	t.Parallel()
	_, source, addr := feedServer(t)
	begun := make(chan func() bool, 10)
	source.serve("the-file", func() {
		begun <- source.content.Canceled
		<-t.Context().Done()
	})
	replica := dial(t, addr)
	replica.send("sync")
	canceled := <-begun
	if canceled() {
		t.Fatal("the file is canceled while its replica waits")
	}
	replica.Close()
	if err := poll.Every(t.Context(), 20*time.Millisecond, time.Minute, func() error {
		if !canceled() {
			return errors.New("the file is still being written")
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
}
