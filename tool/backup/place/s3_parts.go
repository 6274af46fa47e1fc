package place

import (
	"fmt"
	"net/url"
	"strconv"
	"strings"
)

// An S3 upload has at most 10,000 parts, and Cloudflare R2 requires all but the last to have the
// same size. The size of a file is unknown while it is compressed and streamed, so it cannot decide
// the size of the parts. Spooling each file to disk first would need free space that a server may
// not have, and large parts for everyone would cost every shard hundreds of megabytes of memory.
//
// Parts therefore stay equal for as long as possible (62.5 GiB), and then grow quickly enough to
// reach 2 TiB. For R2, and with part_size in the URL, they never grow.

const (
	maxParts      = 10_000
	equalParts    = 8000 // parts of the initial size
	partsPerSize  = 200  // parts of each larger size
	maxDoublings  = 9    // from 8 MiB to 4 GiB; S3 accepts up to 5 GiB
	minPartMiB    = 5    // the minimum of S3
	maxPartMiB    = 2047 // fits into an int on every platform
	r2PartBytes   = 32 << 20
	r2HostSuffix  = ".r2.cloudflarestorage.com"
	partSizeUsage = "add part_size=SIZE to the URL, for example part_size=128MiB"
)

// fixedPartSize returns the size of all parts in bytes, or 0 if parts may grow. option is the value
// of part_size in the URL, and host is that of the endpoint.
func fixedPartSize(option, host string) (int, error) {
	if option == "" {
		name := strings.ToLower((&url.URL{Host: host}).Hostname())
		if strings.HasSuffix(name, r2HostSuffix) {
			return r2PartBytes, nil
		}
		return 0, nil
	}
	digits, hasUnit := strings.CutSuffix(strings.ToLower(option), "mib")
	n, err := strconv.Atoi(digits)
	if !hasUnit || err != nil || n < minPartMiB || n > maxPartMiB {
		return 0, fmt.Errorf("invalid part_size %.40q: expected %dMiB to %dMiB", option, minPartMiB, maxPartMiB)
	}
	return n << 20, nil
}

// pieceSize implements pieceSizer.
func (f *s3File) pieceSize(number int) int {
	switch {
	case f.b.partBytes > 0:
		return f.b.partBytes
	case number < equalParts:
		return firstPiece
	}
	return firstPiece << min(1+(number-equalParts)/partsPerSize, maxDoublings)
}
