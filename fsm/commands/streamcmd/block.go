package streamcmd

import (
	"bytes"
	"math"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

// xreadBlocks reports whether an XREAD may wait: with BLOCK only.
func xreadBlocks(args [][]byte) bool {
	r, errText := parseStreamRead(args, false)
	return errText == "" && r.block != noBlock
}

func xreadgroupBlocks(args [][]byte) bool {
	r, errText := parseStreamRead(args, true)
	return errText == "" && r.block != noBlock
}

// awaitStreams lets XREAD or XREADGROUP, which has found nothing, wait for new
// entries if it says BLOCK. "$" stands for the last ID as it is now.
func awaitStreams(c *call.ReadCall, r *streamRead) bool {
	if r.block == noBlock || !c.MayBlock() {
		return false
	}
	w := call.Wait{Kind: keyspace.KindStream, Keys: r.keys, Timeout: r.block, Only: onlyStream(r.grouped)}
	w.Args = append(w.Args, c.Args[:len(c.Args)-len(r.ids)]...)
	if r.grouped {
		w.Args = append(w.Args, r.ids...) // all are ">": what is history is there
		group, minIdle := append([]byte(nil), r.group...), r.minIdle
		w.Gone = func(key string, e *keyspace.Entry) string {
			if e != nil && e.Stream().Group(group) != nil {
				return ""
			}
			return noGroup([]byte(key), group, whereReadGroup)
		}
		regions := c.Regions()
		w.Has = func(_ string, e *keyspace.Entry) bool {
			g := e.Stream().Group(group)
			return g == nil || g.LastID.Less(e.Stream().LastID()) || hasUnread(regions, e.Stream(), g) // nil: an error
		}
		if r.claims {
			w.Due = func(e *keyspace.Entry, now int64) int64 { return nextClaimTime(e.Stream().Group(group), minIdle, now) }
		}
		return c.Block(w)
	}
	type start struct {
		after keyspace.StreamID
		last  bool // "+": any entry will do
	}
	starts := map[string]start{}
	for i, id := range r.after {
		if r.last[i] {
			w.Args = append(w.Args, []byte("+"))
		} else {
			w.Args = append(w.Args, id.Append(nil))
		}
		if _, twice := starts[string(r.keys[i])]; !twice {
			starts[string(r.keys[i])] = start{id, r.last[i]}
		}
	}
	w.Has = func(key string, e *keyspace.Entry) bool {
		from := starts[key]
		return from.last && e.Stream().Len() > 0 || !from.last && from.after.Less(e.Stream().LastID())
	}
	return c.Block(w)
}

// onlyStream returns what leaves one stream of XREAD's or XREADGROUP's arguments.
func onlyStream(grouped bool) func(args [][]byte, key []byte) [][]byte {
	return func(args [][]byte, key []byte) [][]byte {
		n := len(args)
		r2, _ := parseStreamRead(args, grouped) // parsed before
		for i, k := range r2.keys {
			if bytes.Equal(k, key) {
				return append(append([][]byte(nil), args[:n-2*len(r2.keys)]...), key, r2.ids[i])
			}
		}
		return args
	}
}

// nextClaimTime returns when a group may have an entry that has been pending for minIdle ms. What isn't delivered yet won't be before.
func nextClaimTime(g *keyspace.StreamGroup, minIdle, now int64) int64 {
	if g == nil {
		return now // an error
	}
	earliest := min(g.Earliest(), now+1)
	if minIdle > math.MaxInt64-earliest {
		return math.MaxInt64
	}
	return earliest + minIdle
}
