package demo

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/ports"
)

// TestRunFails checks the error and the cleanup of demos that cannot start.
func TestRunFails(t *testing.T) {
	t.Setenv("QUORATE_FAULT", "inherited")
	broken := filepath.Join(t.TempDir(), "broken")
	script := "#!/bin/sh\necho \"cannot start, fault=$QUORATE_FAULT.\" >&2\nexit 3\n"
	if err := os.WriteFile(broken, []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	port, err := ports.Row(nodeCount + 1)
	if err != nil {
		t.Fatal(err)
	}
	taken, err := net.Listen("tcp", address(port+nodeCount+peerOffset))
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	temp := t.TempDir()
	t.Setenv("TMPDIR", temp)
	for want, o := range map[string]Options{
		"exited unexpectedly (exit status 3)": {Program: broken, Port: port},
		"cannot start, fault=.":               {Program: broken, Port: port},
		"cannot start node 1":                 {Program: broken + ".missing", Port: port},
		"choose others with --port":           {Program: broken, Port: port + 1},
		"invalid port 60000":                  {Program: broken, Port: 60000},
		"invalid duration -1s":                {Program: broken, Duration: -time.Second},
	} {
		var out strings.Builder
		err := Run(t.Context(), o, &out)
		if err == nil || !strings.Contains(out.String()+err.Error(), want) {
			t.Errorf("got %v, want %q; output:\n%s", err, want, &out)
		}
		if files, err := os.ReadDir(temp); err != nil || len(files) > 0 {
			t.Errorf("%q: files left behind: %v (%v)", want, files, err)
		}
	}
}

// TestPause checks that only the acknowledgment of a write sent after the kill ends the pause.
func TestPause(t *testing.T) {
	var l load
	before := time.Now().Add(-time.Hour)
	l.record(write{}, before, nil)
	l.measurePause(func() {})
	l.killedAt = l.killedAt.Add(-time.Minute)
	l.record(write{}, before, nil)
	l.record(write{}, time.Now(), errors.New("UNCERTAIN"))
	if got, want := l.progress(), (progress{acknowledged: 2, failed: 1}); got != want {
		t.Fatalf("got %+v, want %+v", got, want)
	}
	l.record(write{}, time.Now(), nil)
	if pause := l.progress().pause; pause < time.Minute || pause >= time.Hour {
		t.Errorf("got a pause of %v, want about a minute", pause)
	}
}

// TestTerminalDisplay checks that the status fits the terminal and is erased completely.
func TestTerminalDisplay(t *testing.T) {
	var out strings.Builder
	d := &display{out: &out, width: func() int { return 21 }}
	d.update(time.Second, []*node{{number: 1, addr: "a", role: rolePrimary}}, progress{acknowledged: 1234})
	d.print("event")
	d.clear()
	const status, erase = "\n        node 1  a  p\n  1.0s  1,234 writes\n", "\r\x1b[3A\x1b[J"
	if want := status + erase + "event\n" + status + erase; out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}
