package process

import (
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
)

// TestSupervisedName has the words that redis-server shows as process_supervised.
func TestSupervisedName(t *testing.T) {
	for _, c := range []struct{ mode, socket, job, want string }{
		{"no", "/s", "j", "no"}, {"systemd", "/s", "", "systemd"}, {"systemd", "", "", "no"},
		{"upstart", "", "j", "upstart"}, {"auto", "/s", "", "systemd"}, {"auto", "", "j", "upstart"}, {"auto", "", "", "no"},
	} {
		t.Setenv("NOTIFY_SOCKET", c.socket)
		t.Setenv("UPSTART_JOB", c.job)
		if got := SupervisedBy(&config.Settings{Supervised: c.mode}, hclog.NewNullLogger()).Name(); got != c.want {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestWhileAdvancing(t *testing.T) {
	t.Chdir(t.TempDir()) // The path of a socket must be short.
	systemd, err := net.ListenPacket("unixgram", "notify")
	if err != nil {
		t.Fatal(err)
	}
	defer systemd.Close()
	v := Supervisor{log: hclog.NewNullLogger(), socket: "notify"}
	synctest.Test(t, func(*testing.T) {
		keys := int64(0)
		err = v.WhileAdvancing(func() int64 { keys++; return min(keys, 2) }, func() error {
			<-time.After(2 * patience)
			return io.EOF
		})
	})
	if v.Stopping(); !errors.Is(err, io.EOF) {
		t.Errorf("the result is %v", err)
	}
	for _, want := range []string{extendTimeout, extendTimeout, "STOPPING=1"} {
		buf := make([]byte, 100)
		if n, _, err := systemd.ReadFrom(buf); string(buf[:n]) != want {
			t.Fatalf("got %q (%v), want %q", buf[:n], err, want)
		}
	}
}
