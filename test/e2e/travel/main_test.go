package travel

import (
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

func TestMain(m *testing.M) { e2e.Main(m, harness.PrepareServer) }
