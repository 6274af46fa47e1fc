// Package xxh3 computes the XXH3 digest for DIGEST and its related conditions, IFDEQ and IFDNE. It
// uses the 64-bit variant without a seed or a custom secret.
//
// The digest affects the replicated state, so it must be the same on all processors. The package
// wraps github.com/zeebo/xxh3, which selects vector instructions at run time, and its test pins the
// results.
package xxh3

import "github.com/zeebo/xxh3"

// Sum64 returns the digest of b.
func Sum64(b []byte) uint64 { return xxh3.Hash(b) }
