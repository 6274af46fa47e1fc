package main

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
)

const (
	maxValueBytes   = 1 << 20
	maxDatasetBytes = 64 << 20
)

// dataset is a set of keys whose values all have the same size. Datasets of different sizes share
// no keys, so a read returns the size that its cell names regardless of which cells ran before.
type dataset struct {
	keys  int
	value string
	bulk  []byte // value, encoded as a bulk string
}

func newDataset(size int) *dataset {
	d := &dataset{keys: min(poolKeys, maxDatasetBytes/size), value: noise(size)}
	d.bulk = appendBulk(nil, d.value)
	return d
}

// key returns the name of key i.
func (d *dataset) key(i int) string {
	if len(d.value) == valueBytes {
		return keyName(i)
	}
	return fmt.Sprintf("%07d:%08d", len(d.value), i) // as long as keyName's
}

// value is the value of the default size.
var value = noise(valueBytes)

// noise returns printable pseudorandom bytes, which the servers cannot compress.
func noise(size int) string {
	r := rand.New(rand.NewPCG(1, 2))
	b := make([]byte, size)
	for i := range b {
		b[i] = byte(33 + r.IntN(94))
	}
	return string(b)
}

// parseSize parses a value size such as 500, 4kb or 1m. The units are powers of 1024.
func parseSize(text string) (int, error) {
	digits, unit := strings.TrimSuffix(text, "b"), 1
	if rest, ok := strings.CutSuffix(digits, "k"); ok {
		digits, unit = rest, 1<<10
	} else if rest, ok := strings.CutSuffix(digits, "m"); ok {
		digits, unit = rest, 1<<20
	}
	n, err := strconv.Atoi(digits)
	if err != nil || n < 1 || n > maxValueBytes/unit {
		return 0, fmt.Errorf("invalid value size %q: use 1 byte to 1mb, such as 500 or 64kb", text)
	}
	return n * unit, nil
}

func formatSize(size int) string {
	switch {
	case size%(1<<20) == 0:
		return fmt.Sprint(size>>20, "MB")
	case size%(1<<10) == 0:
		return fmt.Sprint(size>>10, "KB")
	}
	return fmt.Sprint(size, "B")
}
