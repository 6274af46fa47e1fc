package queries

import (
	"os/exec"
	"testing"
)

// TestRules has Prometheus evaluate the alert rules on the scenarios in testdata.
func TestRules(t *testing.T) {
	promtool, err := exec.LookPath("promtool")
	if err != nil {
		t.Skip("promtool is not installed: apt-get install prometheus")
	}
	out, err := exec.CommandContext(t.Context(), promtool, "test", "rules", "testdata/quorate.test.yml", "testdata/quorate-manager.test.yml").CombinedOutput()
	if err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
