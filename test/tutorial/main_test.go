// Package tutorial tests what a new user tries first: the steps of docs/tutorial.md, and
// "quorate demo".
package tutorial

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/quorate/quorate/test/harness"
)

// timeout is far longer than any of these tests should take.
const timeout = 5 * time.Minute

// program is the quorate executable under test.
var program string

func TestMain(m *testing.M) {
	var err error
	if program, err = harness.Binary(); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
