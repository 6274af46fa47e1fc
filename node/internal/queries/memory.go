package queries

import (
	"errors"

	"github.com/quorate/quorate/internal/headroom"
)

// errNoMemory is the reply to a query that does not fit into the process.
var errNoMemory = errors.New("OOM the server has too little memory left for this query")

// A reservation holds memory for the copy of a query's rows. The process's meter sees the rows
// themselves as they are allocated, but they are copied in one step, which must not fail: into a
// shard's answer, or into the reply.
type reservation struct{ asked, bytes int64 }

// add implements meter.Meter.Reserve.
func (r *reservation) add(bytes int64) error {
	if r.asked += bytes; r.asked < headroom.Asking && headroom.Fits(bytes) {
		return nil // A full node still answers such a query, from its reserve.
	}
	if !headroom.Take(bytes) {
		return errNoMemory
	}
	r.bytes += bytes
	return nil
}

func (r *reservation) release() { headroom.Give(r.bytes) }
