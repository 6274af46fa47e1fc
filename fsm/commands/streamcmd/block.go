package streamcmd

import (
	"bytes"
	"math"
	"slices"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

// xreadBlocks reports whether XREAD has valid arguments that include BLOCK.
func xreadBlocks(args [][]byte) bool {
	r, errText := parseStreamRead(args, false)
	return errText == "" && r.block != noBlock
}

func xreadgroupBlocks(args [][]byte) bool {
	r, errText := parseStreamRead(args, true)
	return errText == "" && r.block != noBlock
}

// awaitStreams blocks an XREAD or XREADGROUP that has found nothing, if BLOCK was given, and
// reports whether it did. It replaces "$" with the current last ID.
func awaitStreams(c *call.ReadCall, r *streamRead) bool {
	if r.block == noBlock || !c.MayBlock() {
		return false
	}
	w := streamWait(c, r, addedAfter)
	if slices.Contains(r.last, true) { // "+" would skip all but the last of the entries added meanwhile.
		w.Continued = slices.Clone(w.Args)
		ids := w.Continued[len(w.Args)-len(r.ids):]
		for i, s := range r.streams {
			if r.last[i] {
				id, _ := r.startID([]byte("$"), s) // It fails only for XREADGROUP, which has no "+".
				ids[i] = id.Append(nil)
			}
		}
	}
	return c.Block(w)
}

// resumedWait returns the Wait function of XREAD or XREADGROUP, whose arguments have no "$".
func resumedWait(grouped bool) func(*call.ReadCall) (call.Wait, bool) {
	return func(c *call.ReadCall) (call.Wait, bool) {
		r, errText := parseStreamRead(c.Args, grouped)
		if errText != "" {
			return call.Wait{}, false
		}
		for i := 0; !grouped && i < len(r.ids); i++ {
			id, ok := strictStreamID(r.ids[i])
			last := call.CString(r.ids[i]) == "+"
			if !ok && !last {
				return call.Wait{}, false
			}
			r.after, r.last = append(r.after, id), append(r.last, last)
		}
		return streamWait(c, &r, hasEntryAfter), true
	}
}

// streamWait describes the wait of a command whose start IDs are resolved. ready decides whether a
// stream can serve a command that starts after an ID.
func streamWait(c *call.ReadCall, r *streamRead, ready func(*keyspace.Stream, keyspace.StreamID) bool) call.Wait {
	w := call.Wait{Kind: keyspace.KindStream, Keys: r.keys, Timeout: r.block, Only: onlyStream(r.grouped), Group: string(r.group)}
	w.Args = append(w.Args, c.Args[:len(c.Args)-len(r.ids)]...)
	if r.grouped {
		w.Args = append(w.Args, r.ids...) // All are ">", because reading history never blocks.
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
			// A missing group ends the wait with an error.
			return g == nil || ready(e.Stream(), g.LastID) || hasUnread(regions, e.Stream(), g)
		}
		if r.claims {
			w.Due = func(e *keyspace.Entry, now int64) int64 { return nextClaimTime(e.Stream().Group(group), minIdle, now) }
		}
		return w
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
		return from.last && e.Stream().Len() > 0 || !from.last && ready(e.Stream(), from.after)
	}
	return w
}

// addedAfter reports whether an entry with a greater ID was added to s. As in Redis 7.0, that wakes a
// reader even if the entry has been deleted again.
func addedAfter(s *keyspace.Stream, id keyspace.StreamID) bool { return id.Less(s.LastID()) }

// hasEntryAfter reports whether s still has such an entry. A command that waits in several shards needs
// that, because it lines up again if it finds nothing.
func hasEntryAfter(s *keyspace.Stream, id keyspace.StreamID) bool {
	return addedAfter(s, id) && s.Len() > 0 && id.Less(s.TopID())
}

// onlyStream returns a function that reduces the arguments of XREAD or XREADGROUP to one stream.
func onlyStream(grouped bool) func(args [][]byte, key []byte) [][]byte {
	return func(args [][]byte, key []byte) [][]byte {
		n := len(args)
		r2, _ := parseStreamRead(args, grouped) // The handler has validated them.
		for i, k := range r2.keys {
			if bytes.Equal(k, key) {
				return append(append([][]byte(nil), args[:n-2*len(r2.keys)]...), key, r2.ids[i])
			}
		}
		return args
	}
}

// nextClaimTime returns the earliest time at which an entry of g can have been idle for minIdle
// milliseconds. Entries that are delivered later cannot qualify sooner.
func nextClaimTime(g *keyspace.StreamGroup, minIdle, now int64) int64 {
	if g == nil {
		return now // Run the command now, so that it reports the missing group.
	}
	earliest := min(g.Earliest(), now+1)
	if minIdle > math.MaxInt64-earliest {
		return math.MaxInt64
	}
	return earliest + minIdle
}
