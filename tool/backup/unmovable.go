package backup

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/quorate/quorate/fsm/rdb"
)

// Before a restore writes anything, it finds the keys that cannot move from the backup to the
// target server. It then fails or, with --skip-unsupported, leaves them out. A class is a set of
// values that a server accepts or refuses as a whole, such as hashes with expiring fields.
//
// A key cannot move if this program cannot decode it, if the server refuses its class, if no
// command can carry it, or if it needs a primary region and has none. The first reading of the
// source collects a sample of each class. Only if it finds an obstacle is the source read again,
// to name the keys and to measure the rest.

// errUnmovable is wrapped by the error about keys that cannot move.
var errUnmovable = errors.New("unsupported data")

// A keyName identifies a key on the server.
type keyName struct {
	db  int
	key string
}

// obstacles are the reasons for which a server cannot take some keys.
type obstacles struct {
	classes map[valueClass]string // The heading for each class that the server refuses.
	keys    map[keyName]string    // The reason for each other key.
}

// of returns the heading under which a key is listed, or "" if the key can move.
func (o *obstacles) of(it *item) string {
	if heading := o.classes[classOf(&it.value)]; heading != "" {
		return heading
	}
	if reason := o.keys[keyName{it.db, string(it.key)}]; reason != "" {
		return it.value.TypeName() + " " + reason
	}
	return ""
}

// add records why one key cannot move.
func (o *obstacles) add(it *item, reason string) {
	if o.keys == nil {
		o.keys = map[keyName]string{}
	}
	o.keys[keyName{it.db, string(it.key)}] = reason
}

// reportUnmovable prints a warning for each type in the list. Unless skip is set, it also returns
// an error.
func reportUnmovable(list *rdb.Unmovable, skip bool, show *progress) error {
	what := "cannot restore unsupported keys"
	if skip {
		what = "skipping unsupported keys"
	}
	var short rdb.Unmovable
	for _, t := range list.Types {
		show.warn("%s: %v", what, &rdb.Unmovable{Types: []rdb.UnmovableType{t}})
		t.Keys = t.Keys[:1]
		short.Types = append(short.Types, t)
	}
	if skip || list.Count() == 0 {
		return nil
	}
	return fmt.Errorf("%w: %v: pass --skip-unsupported to leave these keys out", errUnmovable, &short)
}

// checkDecodable handles the keys that this program cannot decode. A refusal also lists those that
// the server cannot take, so that the user decides about all of them at once.
func (r *restoring) checkDecodable(ctx context.Context) error {
	if r.unmovable.Count() > 0 && !r.o.SkipUnsupported {
		return fmt.Errorf("nothing was changed: %w", r.checkMovable(ctx))
	}
	return r.skipUnmovable()
}

// skipUnmovable reports the keys that were listed so far, and counts them as skipped.
func (r *restoring) skipUnmovable() error {
	r.done.Skipped = r.unmovable.Count()
	return reportUnmovable(&r.unmovable, r.o.SkipUnsupported, r.show)
}

// checkMovable finds the keys that commands cannot bring to the server.
func (r *restoring) checkMovable(ctx context.Context) error {
	found := obstacles{classes: map[valueClass]string{}, keys: r.needs.oversized.keys}
	activeActive := false
	for class, payload := range r.needs.samples {
		refused := !r.server.holds(class)
		if payload != nil {
			// The key must be missing, or RESTORE would not read the payload.
			key := asideOf(r.top.slotOf(r.top.of(0)))
			switch _, err := r.top.atKey(ctx, 0, key, probeCommand(key, payload)); {
			case err == nil, needsPrimaryRegion(err):
				refused, activeActive = false, activeActive || err != nil
			case refusedWith(err, "NOPERM", "OOM", "ERR unknown command"): // The probe has no answer.
			case refusedWith(err, "ERR "):
				refused = true
			default:
				return err
			}
		}
		if refused {
			found.classes[class] = r.server.describe(class)
		}
	}
	if err := r.findWithoutRegion(ctx, activeActive, &found); err != nil {
		return err
	}
	if len(found.classes)+len(found.keys) == 0 {
		return r.skipUnmovable()
	}
	r.needs = newNeeds()
	r.show.begin("list", r.s.size)
	err := r.items(ctx)(func(it *item) error {
		if heading := found.of(it); heading == "" {
			r.addNeeds(it)
		} else {
			r.unmovable.Add(it.db, it.key, heading)
		}
		return nil
	})
	if err != nil {
		return err
	}
	r.done.omitted = found
	return r.skipUnmovable()
}

// needsPrimaryRegion reports whether an active-active database has refused a key for its type.
func needsPrimaryRegion(err error) bool {
	return refusedWith(err, "ERR values of type") && strings.Contains(err.Error(), "active-active")
}
