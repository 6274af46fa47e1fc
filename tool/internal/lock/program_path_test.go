package lock

import (
	"os"
	"testing"
)

func TestProgramWithoutPath(t *testing.T) {
	t.Setenv("PATH", "") // This restores it afterwards.
	if err := os.Unsetenv("PATH"); err != nil {
		t.Fatal(err)
	}
	if path, err := findProgram("sh"); path != "/bin/sh" {
		t.Errorf("found %q: %v", path, err)
	}
}
