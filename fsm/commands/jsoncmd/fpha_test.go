package jsoncmd

import (
	"encoding/binary"
	"hash/crc32"
	"math"
	"testing"
)

// TestShortest32IsStable converts every float32 with at most 11 significant bits, which includes all
// FP16 and BF16 values. The checksum is that of Go 1.26, which built release 0.8.0.
func TestShortest32IsStable(t *testing.T) {
	var results []byte
	for bits := range uint32(1 << 19) {
		if x := float64(math.Float32frombits(bits << 13)); !math.IsNaN(x) {
			results = binary.BigEndian.AppendUint64(results, math.Float64bits(shortest32(x)))
		}
	}
	if sum := crc32.ChecksumIEEE(results); sum != 0xb65d0011 {
		t.Errorf("the stored values have changed: checksum %#x", sum)
	}
}
