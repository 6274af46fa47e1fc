//go:build !amd64

package crc64

func canFold() bool { return false }

func fold(uint64, []byte, *[4]uint64) (first, second uint64) {
	panic("crc64: no carry-less multiplication")
}
