package backup

import (
	"context"
	"fmt"
	"time"

	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/staging"
)

// This file restores hidden values: metadata in a backup that clients cannot see as keys. There are
// two kinds. The stored replies of ONCE keep a retried command from running twice. The last fencing
// token of each slot keeps LEASE ACQUIRE from issuing a token again; only tokens have no expiry
// time. RESTORE cannot write either kind, so a key-by-key restore sends them with STAGE MERGE.

// wantedHidden returns the reply of ONCE or the fencing token in a record, and whether the restore
// should write it. A reply does not name the keys that its command changed, so replies are written
// only if all keys are restored.
func (r *restoring) wantedHidden(rec *rdb.Record) (staging.Hidden, bool) {
	h, ok := staging.HiddenIn(rec)
	return h, ok && (h.ExpireAt == 0 || r.restoresAllKeys())
}

func (r *restoring) restoresAllKeys() bool {
	return r.done.Keys-r.done.Skipped-r.done.Busy == r.done.Contents.Keys
}

// hiddenCounts counts the hidden values of a source that still matter.
type hiddenCounts struct{ replies, tokens int }

func (c *hiddenCounts) note(rec *rdb.Record) {
	switch h, ok := staging.HiddenIn(rec); {
	case !ok:
	case h.ExpireAt == 0:
		c.tokens++
	case h.ExpireAt > time.Now().UnixMilli():
		c.replies++
	}
}

// warnOfReplies reports the replies that wantedHidden omits.
func (r *restoring) warnOfReplies() {
	if r.hidden.replies > 0 && !r.restoresAllKeys() {
		r.show.warn("the backup's stored replies of ONCE (%d) are skipped, because only some keys are restored", r.hidden.replies)
	}
}

// mergeHidden writes the hidden values after a restore by commands.
func (r *restoring) mergeHidden(ctx context.Context) error {
	if r.hidden == (hiddenCounts{}) {
		return nil
	}
	var batch []byte
	flush := func() error {
		defer func() { batch = batch[:0] }()
		return r.stage(ctx, new(any), "MERGE", string(batch))
	}
	err := flush() // Do not read the source in vain.
	if err == nil {
		r.warnOfReplies()
		r.show.begin("metadata", r.s.size)
		_, err = r.s.read(ctx, r.show, func(rec *rdb.Record, _ int64) (err error) {
			if h, ok := r.wantedHidden(rec); ok {
				if len(batch)+len(rec.Text) > staging.MaxWrite {
					err = flush()
				}
				batch = h.Append(batch)
			}
			return err
		})
	}
	if err == nil {
		err = flush()
	}
	if why := whyNotStaged(err); why != "" {
		r.show.warn("the backup's stored replies of ONCE (%d) and last fencing tokens (%d) are skipped: %s", r.hidden.replies, r.hidden.tokens, why)
	} else if err != nil {
		return fmt.Errorf("the keys were restored, but not the replies of ONCE and the fencing tokens: %w", err)
	}
	return nil
}
