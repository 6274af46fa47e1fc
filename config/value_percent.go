package config

import (
	"errors"
	"math"
	"strconv"
	"strings"
)

// Error texts of Redis 7.0 for sizes that may be percentages.
var (
	errNotPercent = errors.New("argument must be a memory or percent value")
	errAboveAll   = errors.New("percentage argument must be less or equal to 100")
)

// memoryOrPercent is a number of bytes or, with a percent sign, a part of maxmemory. A percentage
// is stored as a negative number.
func memoryOrPercent(at func(*Settings) *int64) value {
	format := func(bytes func(int64) string) func(int64) string {
		return func(n int64) string {
			if n < 0 {
				return formatInt(-n) + "%"
			}
			return bytes(n)
		}
	}
	return scalar[int64]{at: at, parse: parseMemoryOrPercent, format: format(formatInt), file: format(formatMemory)}
}

func parseMemoryOrPercent(arg string) (int64, error) {
	number, percent := strings.CutSuffix(arg, "%")
	if !percent {
		n, err := memoryParser(0, math.MaxInt64)(arg)
		if errors.Is(err, errNotMemory) {
			err = errNotPercent
		}
		return n, err
	}
	n, err := strconv.ParseUint(number, 10, 63)
	switch {
	case err != nil:
		return 0, errNotPercent
	case n > 100:
		return 0, errAboveAll
	}
	return -int64(n), nil
}

// ClientMemory returns maxmemory-clients in bytes, or 0 if there is no limit.
func (s *Settings) ClientMemory() int64 {
	const least = 128 << 10 // As in Redis, so that a client can still correct the limit.
	bytes := s.MaxMemoryClients
	if bytes < 0 {
		bytes = s.MaxMemory / 100 * -bytes
	}
	if bytes == 0 {
		return 0
	}
	return max(bytes, least)
}
