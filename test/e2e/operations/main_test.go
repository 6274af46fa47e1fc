package operations

import (
	"fmt"
	"os"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

func TestMain(m *testing.M) {
	if mode := os.Getenv(fakeNodeEnv); mode != "" {
		if err := fakeNode(mode); err != nil {
			fmt.Println(err)
			os.Exit(1)
		}
		return
	}
	e2e.Main(m, harness.Prepare)
}
