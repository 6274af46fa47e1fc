package text

import (
	"hash/crc32"
	"strings"
	"testing"
	"unicode"
)

// TestCaseIsStable converts every character. The checksums are those of strings.ToLower and
// strings.ToUpper in Go 1.26, which built release 0.8.0.
func TestCaseIsStable(t *testing.T) {
	var all strings.Builder
	for r := range unicode.MaxRune + 1 {
		all.WriteRune(r)
	}
	lower := crc32.ChecksumIEEE([]byte(Lower(all.String())))
	upper := crc32.ChecksumIEEE([]byte(Upper(all.String())))
	if lower != 0x270c0a49 || upper != 0x130c67ec {
		t.Errorf("the conversions have changed: checksums %#x (lower) and %#x (upper)", lower, upper)
	}
}
