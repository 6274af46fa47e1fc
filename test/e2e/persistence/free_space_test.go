package persistence

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// TestRoomForSnapshots overwrites data at full speed on a disk four times its size. Writes may be
// refused briefly, but resume automatically. The data then grows until no snapshot fits, and
// deleting keys must resolve that.
func TestRoomForSnapshots(t *testing.T) {
	t.Parallel()
	const size, keys = 64 << 10, 900
	c := harness.New(t, harness.Options{Dir: smallDisk(t, "256m"), Kind: harness.Quorate{}, Nodes: 1,
		Args: []string{"--save", "", "--quorate-min-free-bytes", "32mb", "--quorate-snapshot-log-bytes", "16mb"}})
	addr, value := c.Addr(0), noise(size)
	conn, err := wire.Dial(t.Context(), addr, e2e.Timeout)
	e2e.Must(t, err)
	defer conn.Close()
	// set writes values from key i on and returns how many were refused.
	set := func(i int) (refused int) {
		t.Helper()
		for j := range 20 {
			conn.Send("SET", fmt.Sprint("key:", i+j), value)
		}
		e2e.Must(t, conn.Flush())
		for range 20 {
			r, err := conn.Receive()
			e2e.Must(t, errors.Join(err, c.Node(0).Crashed()))
			if strings.HasPrefix(string(r.Str), "MISCONF") {
				refused++
			} else if r.IsError() {
				t.Fatalf("SET: %s", r.Str)
			}
		}
		return refused
	}
	refused := 0
	for i := 0; i < 6*keys; i += 20 {
		e2e.Eventually(t, fmt.Sprintf("after %d values: writes are accepted", i), func() error {
			if n := set(i % keys); n > 0 {
				refused += n
				return errors.New("MISCONF")
			}
			return nil
		})
	}
	t.Logf("%d writes were refused for a moment", refused)

	n := keys
	e2e.Eventually(t, "no snapshot fits any more", func() error {
		for set(n) == 0 {
			n += 20
		}
		if !strings.Contains(e2e.Text(t, addr, "INFO", "persistence"), "aof_last_bgrewrite_status:err") {
			return fmt.Errorf("there are %d values", n)
		}
		return nil
	})
	for i := 100; i < n+20; i++ {
		e2e.Eventually(t, "keys can be deleted", func() error {
			_, err := e2e.Ask(addr, "DEL", fmt.Sprint("key:", i))
			return err
		})
	}
	for i := 0; i < 6*keys; i += 20 {
		e2e.Eventually(t, "writes are accepted again", func() error {
			if set(i%keys) > 0 {
				return errors.New("MISCONF")
			}
			return nil
		})
	}
	if got := e2e.Text(t, addr, "GET", "key:5"); got != value {
		t.Error("a value is not what was written")
	}
}

// TestFirstStartWithoutRoom checks that a new server on a full disk waits for free space instead of
// exiting.
func TestFirstStartWithoutRoom(t *testing.T) {
	t.Parallel()
	binary, err := harness.Quorate{}.Binary()
	if err != nil {
		t.Skip(err)
	}
	ports, err := harness.FreePorts(1, 0)
	e2e.Must(t, err)
	disk := smallDisk(t, "64m")
	filler := filepath.Join(disk, "filler")
	fillDisk(t, filler)
	p := harness.NewProcess("new", t.TempDir(), binary, "--port", strconv.Itoa(ports[0]), "--dir", disk, "--quorate-min-free-bytes", "1mb")
	e2e.Must(t, p.Start())
	t.Cleanup(func() { _ = p.Kill() })
	e2e.Eventually(t, "it says what it waits for", func() error {
		e2e.Must(t, p.Crashed())
		if log := p.LogTail(20); !strings.Contains(log, "the disk is full") {
			return errors.New(log)
		}
		return nil
	})
	e2e.Must(t, os.Remove(filler))
	if r := e2e.AwaitText(t, harness.Addr(ports[0]), "SET", "a", "b"); r != "OK" {
		t.Error(r)
	}
}
