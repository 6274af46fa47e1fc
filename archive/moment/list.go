package moment

import (
	"context"
	"errors"
	"fmt"

	"github.com/quorate/quorate/archive"
)

// Part selects entries by time and index. The zero value selects all.
type Part struct {
	Since, Until int64  // Unix ms; 0: no limit
	From, To     uint64 // inclusive range of indexes; 0: no limit
}

// Each calls visit with the selected entries of a shard, in log order, and skips gaps. It may
// include entries just outside the period, because restore points can be half a minute apart. A
// record's data is valid until visit returns.
func (a *Archive) Each(ctx context.Context, id uint32, p Part, visit func(r archive.Record) error) error {
	g, err := a.groupOf(id)
	if err != nil {
		return err
	}
	first := max(p.From, 1)
	if p.Since != 0 {
		s, found, err := a.at(ctx, g, p.Since)
		if err != nil {
			return err
		}
		if found {
			kept, err := a.lastKept(ctx, g, s, endless)
			if err != nil {
				return err
			}
			first = max(first, kept+1)
		}
	}
	a.o.Progress.Begin(fmt.Sprintf("shard %d", id), 0)
	next := first
	err = retry(func() error {
		for {
			err := a.walk(ctx, g, next, endless, func(r archive.Record) error {
				if r.At != 0 && p.Until != 0 && r.At > p.Until && r.Index >= first || r.At == 0 && p.To != 0 && r.Index > p.To {
					return errStopWalk
				}
				if r.At != 0 {
					return nil
				}
				next = r.Index + 1
				return visit(r)
			})
			var gap *Gap
			if !errors.As(err, &gap) {
				return err
			}
			if p.Since == 0 && p.From == 0 || gap.From > first {
				a.o.Progress.Say("%v", gap)
			}
			next = gap.To + 1
		}
	})
	if err == nil && next == first && len(g.logs) > 0 && needsKey(a.excluded[g.logs[len(g.logs)-1].name]) {
		return a.unusable(g)
	}
	return err
}
