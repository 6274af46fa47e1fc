package lending

import (
	"bytes"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
)

// A cross-shard operation copies values to the place where it runs, which is slow if they are
// large. Many commands avoid the copy, but scripts and some others need whole values. Only the
// application can prevent that, with a hash tag, so this file counts such transfers and names their
// keys in the slow log.
//
// The alternative is to send each call of a script to the shard that has its key. That would stop
// the coordinating shard's log for a round trip per call, or run the script again after each one.

// mostReported limits the keys in one report.
const mostReported = 8

// transfers counts the large values that were copied for this node's clients.
type transfers struct{ values, bytes atomic.Int64 }

// LargeTransfers returns how many large values have been copied between shards for this node's clients,
// and their encoded size.
func (l *Coordinator) LargeTransfers() (values, bytes int64) {
	return l.transfers.values.Load(), l.transfers.bytes.Load()
}

// noteTransfers reports the large values that were copied for operations that ran together.
func (l *Coordinator) noteTransfers(units []*fsm.Unit, values []fsm.HeldKey, began time.Time) {
	var keys [][]byte
	size := 0
	for i := range values {
		if n := len(values[i].Value); n > l.large.threshold {
			keys, size = append(keys, values[i].Key), size+n
		}
	}
	if keys == nil {
		return
	}
	l.transfers.values.Add(int64(len(keys)))
	l.transfers.bytes.Add(int64(size))
	// Attach the report to an operation that uses the first large key, or else to the first one.
	op := &units[0].Ops[0]
	for _, u := range units {
		if slices.ContainsFunc(u.Ops[0].NeededKeys(fsm.MostDatabases), func(k fsm.NeededKey) bool { return bytes.Equal(k.Key, keys[0]) }) {
			op = &u.Ops[0]
		}
	}
	op.Transfer = &fsm.LargeTransfer{Micros: time.Since(began).Microseconds(), Words: [][]byte{fmt.Appendf(nil, "copied %d bytes between shards:", size)}}
	for _, key := range keys[:min(len(keys), mostReported)] {
		op.Transfer.Words = append(op.Transfer.Words, bytes.Clone(key))
	}
	op.Transfer.Words = append(op.Transfer.Words, fmt.Appendf(nil, "to avoid that, give all its keys one hash tag, such as {%s}", tagOf(keys[0])))
}

// tagOf returns the part of a key that determines its slot.
func tagOf(key []byte) []byte {
	_, rest, _ := bytes.Cut(key, []byte("{"))
	if tag, _, closed := bytes.Cut(rest, []byte("}")); closed && len(tag) > 0 {
		return tag
	}
	return key
}
