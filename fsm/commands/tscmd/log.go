package tscmd

import (
	"slices"
	"strconv"

	"github.com/quorate/quorate/fsm/timeseries"
)

// absolute replaces a timestamp of "*" at index i with now.
func absolute(args [][]byte, i int, now int64) [][]byte {
	if string(args[i]) == "*" {
		args = slices.Clone(args)
		args[i] = strconv.AppendInt(nil, now, 10)
	}
	return args
}

func logAdd(args [][]byte, now int64) [][]byte { return absolute(args, 2, now) }

func logIncrement(args [][]byte, now int64) [][]byte {
	switch w, err := timeseries.ParseIncrement(args[2:], now); {
	case err != nil:
		return args
	case w.TimeArg >= 0:
		return absolute(args, 2+w.TimeArg, now)
	}
	return slices.Concat(args[:3], [][]byte{[]byte("TIMESTAMP"), strconv.AppendInt(nil, now, 10)}, args[3:])
}
