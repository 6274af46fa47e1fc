package hyperloglog

import (
	"math/bits"

	"github.com/quorate/quorate/internal/murmur"
)

// hash is MurmurHash64A with the seed that Redis uses.
func hash(b []byte) uint64 { return murmur.Sum64(b, 0xadc83b19) }

// place returns the register that an element belongs to, and the length of the
// pattern 0...01 that its hash shows there, from 1 to maxCount.
func place(element []byte) (register int, count byte) {
	h := hash(element)
	register = int(h & (Registers - 1))
	rest := h>>indexBits | 1<<(64-indexBits)
	return register, byte(bits.TrailingZeros64(rest) + 1)
}
