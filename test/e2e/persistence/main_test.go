package persistence

import (
	"log"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

func TestMain(m *testing.M) {
	if err := harness.UsualSegments(); err != nil { // The tests of full disks count segments.
		log.Fatal(err)
	}
	e2e.Main(m, harness.PrepareServer)
}
