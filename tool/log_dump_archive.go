package tool

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/agekeys"
	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/archive/moment"
	"github.com/quorate/quorate/tool/backup"
)

// archiveFlags holds the options with which "quorate log dump" reads a log archive.
type archiveFlags struct {
	set                 *call
	place, since, until string
	keys                []string
}

func archiveOf(f *call) *archiveFlags {
	a := &archiveFlags{set: f}
	f.StringVar(&a.place, "archive", "", "Read the log archive at `LOCATION` instead of a node's log")
	f.StringVar(&a.since, "since", "", "With --archive, print only entries committed after `TIME`, written as for \"quorate restore --at\"")
	f.StringVar(&a.until, "until", "", "With --archive, print only entries committed before `TIME`")
	f.Func("identity", identityUsage, add(&a.keys))
	return a
}

// dump prints a log archive's entries in the same format as those of a node's log.
func (f *archiveFlags) dump(ctx context.Context, group int64, from, to uint64, w *dumper, progress io.Writer) (err error) {
	p := moment.Part{From: from}
	if to != math.MaxUint64 {
		p.To = to
	}
	for _, t := range []struct {
		name, text string
		at         *int64
	}{{"since", f.since, &p.Since}, {"until", f.until, &p.Until}} {
		if t.text == "" {
			if given(f.set, t.name) {
				fmt.Fprintf(progress, "Warning: --%s is empty (is a shell variable unset?), so it does not limit the output.\n", t.name)
			}
			continue
		}
		at, err := parseTimestamp(t.text)
		if err != nil {
			return fmt.Errorf("--%s: %w", t.name, err)
		}
		*t.at = max(at.UnixMilli(), 1) // 0 would mean no limit
	}
	at, err := placeOf(f.place, progress, false)
	if err != nil {
		return err
	}
	identities, err := agekeys.Identities(f.keys...)
	if err != nil {
		return err
	}
	a, err := openArchive(ctx, at, backup.ArchiveOptions{Identities: identities, Progress: progress})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, w.Flush(), a.Close()) }()
	groups := a.Groups()
	if group >= 0 {
		if !slices.Contains(groups, uint32(group)) {
			return fmt.Errorf("the log archive has no group %d: its groups are %d", group, groups)
		}
		groups = []uint32{uint32(group)}
	}
	for _, g := range groups {
		if err := a.Each(ctx, g, p, func(r archive.Record) error {
			l := raft.Log{Index: r.Index, Term: r.Term, Data: r.Data}
			if len(r.Data) == 0 {
				l.Type = raft.LogNoop // Stands for any entry without commands.
			}
			return w.entry(g, &l, false)
		}); err != nil {
			return err
		}
	}
	return nil
}
