package migration

import (
	"errors"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

func TestMain(m *testing.M) {
	e2e.Main(m, func() ([]string, error) {
		_, err := harness.ReleasedAt(harness.PreviousCommit())
		if err != nil && !errors.Is(err, harness.ErrNoHistory) {
			return nil, err
		}
		return harness.Prepare()
	})
}
