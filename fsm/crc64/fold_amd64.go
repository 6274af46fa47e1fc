package crc64

import "golang.org/x/sys/cpu"

// canFold reports whether the processor has carry-less multiplication.
func canFold() bool { return cpu.X86.HasPCLMULQDQ }

// fold reduces crc and p to 16 bytes whose check, from a zero register, is the same. The length of p is
// a multiple of 16, and at least 64.
//
//go:noescape
func fold(crc uint64, p []byte, factors *[4]uint64) (first, second uint64)
