package backup

import (
	"bytes"
	"context"
	"crypto/rand"
	"slices"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/slots/hashslot"
)

// A capture (CHANGES CREATE) records changes of keys in a stream, so one on the target server would
// also record the keys that a restore writes. This file avoids that where possible for a restore
// with --flush. A reset is a stream entry that tells readers to rebuild their copy of the data.
//
// After a flush, a capture's readers need one reset instead of a copy of every key. No command
// pauses a capture, but dropping it and creating it again has that effect. This is safe only if the
// capture has no consumer groups, and if the backup defines it, so that repeating an interrupted
// restore brings it back. Other captures record the restore, which counts in the check of memory.

// planRecording adds the captures that can be dropped during a flushing restore to the conflicting
// ones, and warns of the others.
func (r *restoring) planRecording(ctx context.Context) error {
	p := &r.captures
	for i, c := range p.existing {
		if !r.o.Flush || p.recorded[i] == 0 || slices.ContainsFunc(p.conflicting, c.sameName) {
			continue
		}
		if slices.ContainsFunc(p.create, c.sameName) && r.top.mayRecreate(ctx, c) {
			p.conflicting = append(p.conflicting, c)
		} else {
			r.show.warn("the server's capture %v records the restored keys, which needs about %s of memory", c, Size(p.recorded[i]))
		}
	}
	return ctx.Err()
}

// mayRecreate reports whether a capture is known to have no groups, and the user may drop it.
func (t *topology) mayRecreate(ctx context.Context, c Capture) bool {
	groups, err := t.atKey(ctx, c.DB, c.Name, [][]byte{[]byte("XINFO"), []byte("GROUPS"), c.Name})
	return err == nil && len(groups.Elems) == 0 && t.inDatabase(ctx, c.DB, "CHANGES", "DROP", rand.Text()) == nil
}

// noteWrite adds a low estimate of a key's entry to the captures that would record it.
func (p *capturePlan) noteWrite(it *item) {
	const entryBytes = 32
	matches := func(prefix []byte) bool { return bytes.HasPrefix(it.key, prefix) }
	for i, c := range p.existing {
		if c.DB != it.db || len(c.Prefixes) > 0 && !slices.ContainsFunc(c.Prefixes, matches) {
			continue
		}
		size := int64(entryBytes + len(it.key))
		if it.size <= c.Values && it.value.Kind() != keyspace.KindStream {
			size += it.size
		}
		if p.recorded == nil {
			p.recorded = map[int]int64{}
		}
		p.recorded[i] = min(c.Keep, p.recorded[i]+size)
	}
}

// recordedBytes returns, by slot, what the streams of the remaining captures will record.
func (p *capturePlan) recordedBytes() map[int]int64 {
	bySlot := map[int]int64{}
	for i, c := range p.existing {
		if !slices.ContainsFunc(p.conflicting, c.sameName) {
			bySlot[int(hashslot.Of(c.Name))] += p.recorded[i]
		}
	}
	return bySlot
}
