package follow

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
)

// When this server replicates an external Redis (REPLICAOF), a new time series must get the same
// retention and duplicate policy on both, or their samples would differ.
//
// Redis replicates TS.* commands without the defaults from its configuration, which this server does
// not have. They are added as options to each command that can create a series.

// seriesDefaults are the followed server's settings for new time series.
type seriesDefaults struct {
	options  [][][]byte // Those that differ from this server's defaults, each with its arguments.
	compacts bool       // compactionPolicy is set, which no option can express.
}

const compactionPolicy = "ts-compaction-policy"

// seriesOptionsAt has the position of the first option of each command that can create a series.
var seriesOptionsAt = map[string]int{"TS.CREATE": 2, "TS.ADD": 4, "TS.INCRBY": 3, "TS.DECRBY": 3}

// readSeriesDefaults asks the followed server for its settings.
func (f *Follower) readSeriesDefaults(ctx context.Context, addr string) (d seriesDefaults, err error) {
	err = f.querySource(ctx, addr, func(ask query) error {
		r, err := ask("CONFIG", "GET", "ts-*")
		if err != nil {
			return err
		}
		if len(r.Elems) == 0 {
			f.log.Warn("cannot read the primary's defaults for new time series: assuming that none is set",
				"reply", fmt.Sprintf("%.200s", r.Text))
		}
		get := func(name, standard string) string {
			return cmp.Or(fmt.Sprintf("%.64s", r.Field(name).Text), standard)
		}
		add := func(option, value, standard string) {
			if !strings.EqualFold(value, standard) {
				d.options = append(d.options, bytes.Fields([]byte(option+" "+value)))
			}
		}
		add("DUPLICATE_POLICY", get("ts-duplicate-policy", "block"), "block")
		add("RETENTION", get("ts-retention-policy", "0"), "0")
		add("IGNORE", get("ts-ignore-max-time-diff", "0")+" "+get("ts-ignore-max-val-diff", "0"), "0 0")
		d.compacts = get(compactionPolicy, "") != ""
		return nil
	})
	if err != nil {
		err = fmt.Errorf("read the primary's defaults for time series: %w", err)
	}
	return d, err
}

// addSeriesDefaults inserts the defaults for the options that each command lacks.
func (s *session) addSeriesDefaults(b *batch) error {
	for i := range b.ops {
		op := &b.ops[i]
		at := seriesOptionsAt[op.Cmd.Name]
		if at == 0 || at > len(op.Args) {
			continue
		}
		d, err := s.seriesDefaults()
		if err != nil {
			return err
		}
		for _, option := range slices.Backward(d.options) {
			if !slices.ContainsFunc(op.Args[at:], func(arg []byte) bool { return bytes.EqualFold(arg, option[0]) }) {
				op.Args = slices.Insert(slices.Clip(op.Args), at, option...)
			}
		}
		if d.compacts && op.Cmd.Name != "TS.CREATE" && !s.f.skipsUnsupported() {
			b.fail(op.Cmd.Name, "a new series lacks the rules of the primary's "+compactionPolicy)
		}
	}
	return nil
}
