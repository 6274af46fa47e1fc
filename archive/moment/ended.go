package moment

import (
	"context"
	"errors"
	"slices"

	"github.com/klauspost/compress/zstd"

	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/fsm"
)

// servesNothing reports whether a shard owns no slots at the end of its log, according to its last
// usable base and the entries after it. The end of such a log does not limit restores of the other
// shards.
func (a *Archive) servesNothing(ctx context.Context, g *group) (ended bool, err error) {
	from := uint64(0)
	for _, f := range slices.Backward(g.bases) {
		if a.excluded[f.name] != nil {
			continue
		}
		slots, err := a.servedIn(ctx, f)
		if err != nil {
			return false, err
		}
		ended, from = slots != nil && *slots == fsm.SlotSet{}, f.Index
		break
	}
	err = a.walk(ctx, g, from+1, endless, func(r archive.Record) error {
		if r.At != 0 {
			return nil
		}
		steps, err := Steps(r)
		for _, s := range steps {
			ended = servesNothingAfter(s, ended)
		}
		return err
	})
	if _, ok := errors.AsType[*Gap](err); ok { // The log continues after the gap, so the shard may own slots.
		return false, nil
	}
	return ended, err
}

// servedIn returns the slots that a shard served when a base was made, or nil for all.
func (a *Archive) servedIn(ctx context.Context, f *file) (*fsm.SlotSet, error) {
	c, err := a.open(ctx, f)
	if err != nil {
		return nil, err
	}
	z, err := zstd.NewReader(c, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true))
	if err != nil {
		return nil, errors.Join(err, c.body.Close())
	}
	defer z.Close()
	slots, err := fsm.ServedIn(z)
	if err != nil {
		return nil, a.finishRead(ctx, f, c, err)
	}
	return slots, c.body.Close()
}

// servesNothingAfter reports whether a shard owns no slots after s, given whether it owned none
// before.
func servesNothingAfter(s Step, before bool) bool {
	if s.Word != "#own" {
		return before
	}
	return *s.Slots == (fsm.SlotSet{}) && (s.Whole || before)
}
