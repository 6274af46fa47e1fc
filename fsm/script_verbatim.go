package fsm

import (
	"bytes"
	"slices"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/resp"
)

// Redis before version 5, or with "lua-replicate-commands no", replicates scripts verbatim to
// replicas and append-only files. To make them deterministic, it sorts the replies of commands such
// as SMEMBERS, and seeds math.random identically for each run. This file reproduces that behavior
// for scripts that come from another server.
//
// Source: Redis 4.0.14, src/scripting.c: luaSortArray and redisSrand48(0).

// verbatimSeed is the state of math.random after the seed 0.
const verbatimSeed = 0x330e

// verbatim reports whether the running command is replayed from another server.
func (sc *Scripting) verbatim() bool { return sc.m.streaming || sc.m.foreign != nil }

// sortedForScripts are the commands with the flag S of Redis 4.0.
var sortedForScripts = map[string]bool{"SMEMBERS": true, "SINTER": true, "SUNION": true, "SDIFF": true, "HKEYS": true, "HVALS": true, "KEYS": true}

// sortReply sorts a reply that is an array of bulk strings, and leaves any other unchanged.
func sortReply(w *resp.Writer) {
	if len(w.Buf) == 0 || w.Buf[0] != '*' {
		return
	}
	_, rest, _ := bytes.Cut(w.Buf, []byte("\r\n"))
	var all [][]byte
	for len(rest) > 0 {
		head, tail, _ := bytes.Cut(rest, []byte("\r\n"))
		n, ok := keyspace.ParseInt(head[1:])
		if head[0] != '$' || !ok || n < 0 {
			return
		}
		all, rest = append(all, bytes.Clone(tail[:n])), tail[n+2:]
	}
	slices.SortFunc(all, bytes.Compare)
	w.Buf = w.Buf[:0]
	w.Array(len(all))
	for _, b := range all {
		w.Bulk(b)
	}
}
