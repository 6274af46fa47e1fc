package machines

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// TestBehindFirewall: a firewall that drops what this system forwards, as that of Docker does on any bridge, isn't between machines.
func TestBehindFirewall(t *testing.T) {
	if err := Possible(); err != nil {
		t.Skip(err)
	}
	again := exec.Command("/proc/self/exe", "-test.run=^TestMachines$")
	again.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, insidePrivate+"=") })
	for _, table := range []string{"ip", "bridge"} { // that of bridges drops also where the system doesn't show their packets to others
		if err := run("table "+table+" docker {\nchain forward {\ntype filter hook forward priority 0; policy drop;\n}\n}\n", "nft", "-f", "-"); err != nil {
			t.Fatal(err)
		}
		defer run("", "nft", "delete", "table", table, "docker")
	}
	if out, err := again.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// TestPrivateForwardsSignals checks that a program can clean up when it is asked to terminate.
func TestPrivateForwardsSignals(t *testing.T) {
	const child = "QUORATE_TEST_AWAIT_SIGNAL"
	if os.Getenv(child) != "" {
		ctx, stop := signal.NotifyContext(t.Context(), syscall.SIGTERM)
		defer stop()
		fmt.Println("waiting")
		<-ctx.Done()
		return
	}
	cmd := exec.CommandContext(t.Context(), "/proc/self/exe", "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), insidePrivate+"=", child+"=yes")
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	_, err = out.Read(make([]byte, 1))
	if err := errors.Join(err, cmd.Process.Signal(syscall.SIGTERM), cmd.Wait()); err != nil {
		t.Errorf("the program did not exit normally: %v", err)
	}
}
