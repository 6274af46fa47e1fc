package clients

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/machines"
)

func TestMain(m *testing.M) {
	if err := machines.Private(prepare); err != nil && !errors.Is(err, harness.ErrNoBinary) {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}
