package machine

import (
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/quorate/quorate/manager/cluster"
	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/state"
)

// TestAddressProbeIsClosed checks that updateAddress leaves no socket open.
func TestAddressProbeIsClosed(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // A finalizer would hide a leak.
	sockets := func() map[string]bool {
		all := map[string]bool{}
		files, _ := filepath.Glob("/proc/self/fd/*") // The pattern is well-formed.
		for _, file := range files {
			if name, err := os.Readlink(file); err == nil && strings.HasPrefix(name, "socket:") {
				all[name] = true
			}
		}
		return all
	}
	c := clustertest.New(t, 1)
	c.Set(t, func(s *state.State) { s.Machines[1].Address = "127.0.0.1" })
	addresses, err := cluster.OpenAddressBook(filepath.Join(t.TempDir(), "addresses.json"))
	if err != nil {
		t.Fatal(err)
	}
	for _, address := range []string{"", "127.0.0.1"} {
		m := &membership{core: &core{opt: Options{Address: address}}, addresses: addresses}
		before := sockets()
		if err := m.updateAddress(c.State(), 1); err != nil {
			t.Fatal(err)
		}
		for name := range sockets() {
			if !before[name] {
				t.Errorf("address %q: %s is still open", address, name)
			}
		}
	}
}
