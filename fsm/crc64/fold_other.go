//go:build !amd64

package crc64

// Only amd64 has assembly code that speeds up a CRC with carry-less multiplication ("folding").
// Elsewhere, Table.Update uses its lookup tables alone, and never calls fold.

func canFold() bool { return false }

func fold(uint64, []byte, *[4]uint64) (first, second uint64) {
	panic("crc64: no carry-less multiplication")
}
