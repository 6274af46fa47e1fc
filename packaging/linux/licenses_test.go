package linux

import (
	"os/exec"
	"strings"
	"testing"
)

// TestLicenses fails when a new dependency would stop "make packages" because its license file is
// not found.
func TestLicenses(t *testing.T) {
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip("bash is not installed")
	}
	out, err := exec.CommandContext(t.Context(), "../licenses.sh").CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out[max(0, len(out)-300):])
	}
	for _, want := range []string{"==== github.com/hashicorp/raft ", "Mozilla Public License", "==== github.com/ncw/swift/v2 ", "Nick Craig-Wood"} {
		if !strings.Contains(string(out), want) {
			t.Errorf("the licenses lack %q", want)
		}
	}
}
