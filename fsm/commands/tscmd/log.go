package tscmd

import (
	"slices"
	"strconv"
)

// This file rewrites TS.ADD, TS.INCRBY and TS.DECRBY before they enter the Raft log
// (call.Command.Log). A timestamp that means "now" becomes a number, so that a replay stores the
// same sample at any time. earlier and newest are dialects: the parsing rules of the first feature
// level with time series, and of the latest.

// absolute replaces a timestamp of "*" at index i with now.
func absolute(args [][]byte, i int, now int64) [][]byte {
	if string(args[i]) == "*" {
		args = slices.Clone(args)
		args[i] = strconv.AppendInt(nil, now, 10)
	}
	return args
}

func logAdd(args [][]byte, now int64) [][]byte { return absolute(args, 2, now) }

// logIncrement does not know the level. If the dialects disagree about the timestamp, it leaves the
// arguments to the handler.
func logIncrement(args [][]byte, now int64) [][]byte {
	w, err := newest.ParseIncrement(args[2:], now)
	if old, refusal := earlier.ParseIncrement(args[2:], now); err != nil || refusal == nil && old.TimeArg != w.TimeArg {
		return args
	}
	return withTimestamp(args, w.TimeArg, now)
}

// withTimestamp makes the time of TS.INCRBY explicit. timeArg is that of timeseries.Write.
func withTimestamp(args [][]byte, timeArg int, now int64) [][]byte {
	if timeArg >= 0 {
		return absolute(args, 2+timeArg, now)
	}
	return slices.Concat(args[:3], [][]byte{[]byte("TIMESTAMP"), strconv.AppendInt(nil, now, 10)}, args[3:])
}
