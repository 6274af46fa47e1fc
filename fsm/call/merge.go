package call

import (
	"strconv"

	"github.com/quorate/quorate/resp"
)

// A read without keys, such as DBSIZE, KEYS or RANDOMKEY, may run on several shards. These
// functions for Command.Merge combine the shards' RESP replies into the one that the client
// expects.

// MergeSum adds integers.
func MergeSum(w *resp.Writer, replies [][]byte) { w.Int(sumOfHeads(replies)) }

// MergeArrays concatenates arrays.
func MergeArrays(w *resp.Writer, replies [][]byte) {
	w.Array(int(sumOfHeads(replies)))
	for _, r := range replies {
		w.Raw(r[resp.HeadLen(r):])
	}
}

// MergeFirst selects the first string, or null if there is none.
func MergeFirst(w *resp.Writer, replies [][]byte) {
	for _, r := range replies {
		if len(r) > 1 && r[0] == '$' && r[1] != '-' {
			w.Raw(r)
			return
		}
	}
	w.Null()
}

// sumOfHeads adds the numbers in the first lines of replies.
func sumOfHeads(replies [][]byte) (sum int64) {
	for _, r := range replies {
		n, _ := strconv.ParseInt(string(r[1:max(resp.HeadLen(r)-2, 1)]), 10, 64)
		sum += n
	}
	return sum
}
