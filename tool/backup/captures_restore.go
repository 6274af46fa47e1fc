package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/fsm/catalog"
)

// This file restores captures (CHANGES CREATE) from their definitions in a backup. A capture
// records changes of keys in a stream, which is a key with the capture's name and retains up to
// KEEP bytes. A restore creates the backup's captures last, so that their streams do not fill up
// with the restored keys. The server's own captures stay, as they do after FLUSHALL, because
// dropping one would destroy its consumer groups. Only a capture whose name the backup needs is
// dropped. See also planRecording.

// A capturePlan is what a restore will do about captures.
type capturePlan struct {
	existing    []Capture     // On the server.
	conflicting []Capture     // Existing, but the backup has a key or another definition with that name.
	create      []Capture     // From the backup, adapted to the server.
	recorded    map[int]int64 // By index in existing, about how many bytes the restore would add.
}

// noteKey records a conflict if a key of the backup has the name of an existing capture.
func (p *capturePlan) noteKey(db int, key []byte) {
	if i := slices.IndexFunc(p.existing, func(c Capture) bool { return c.hasName(db, key) }); i >= 0 {
		p.conflicting = append(p.conflicting, p.existing[i])
	}
}

// retainedBytes returns the size to which the streams of the remaining captures can grow.
func (p *capturePlan) retainedBytes() (total int64) {
	for _, c := range p.existing {
		if !slices.ContainsFunc(p.conflicting, c.sameName) {
			total += c.Keep
		}
	}
	return total
}

// planCaptures completes r.captures and checks it against the server. It changes nothing there.
func (r *restoring) planCaptures(ctx context.Context) error {
	wanted, err := r.wantedCaptures(ctx)
	if err != nil {
		return fmt.Errorf("%w (--no-captures restores only the data)", err)
	}
	p := &r.captures
	for _, c := range wanted {
		if i := slices.IndexFunc(p.existing, c.sameName); i >= 0 && !slices.Equal(p.existing[i].createCommand(), c.createCommand()) {
			p.conflicting = append(p.conflicting, p.existing[i])
		}
	}
	p.create = wanted
	if len(p.conflicting) > 0 && !r.o.Replace && !r.o.Flush {
		return fmt.Errorf("the server has the capture %v, but the backup has a key or a different capture "+
			"with that name: pass --replace to drop the server's capture", p.conflicting[0])
	}
	return nil
}

// checkCaptureNames returns an error if an ordinary key has the name of a capture to create.
func (r *restoring) checkCaptureNames(ctx context.Context) error {
	for _, c := range r.captures.create {
		if r.o.Flush || slices.ContainsFunc(r.captures.existing, c.sameName) {
			continue
		}
		taken := false
		if err := r.top.lookUp(ctx, oneItem(c.DB, c.Name), false, func(_ *item, exists bool) { taken = exists }); err != nil {
			return err
		}
		if taken {
			return fmt.Errorf("the server has a key with the name of the backup's capture %v: delete that key, or pass --no-captures", c)
		}
	}
	return nil
}

// wantedCaptures returns the captures to create, or an error if the user may not create them.
func (r *restoring) wantedCaptures(ctx context.Context) (wanted []Capture, err error) {
	for _, c := range r.done.Contents.Captures {
		db, ok := target(r.top, c.DB, r.o.DB)
		if !ok || r.o.NoCaptures {
			continue
		}
		if db != c.DB && r.o.DB < 0 {
			return nil, fmt.Errorf("the backup has the capture %v, but the cluster has only database 0: use quorate restore --db N to restore one database", c)
		}
		c.DB = db
		wanted = append(wanted, c)
	}
	if len(wanted) == 0 {
		return nil, nil
	}
	if _, err = r.top.listCaptures(ctx); r.skipsCaptures(err) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return wanted, r.top.anywhere(ctx, func(c *conn) error {
		if err := r.mayCreate(c, wanted); err != nil {
			return err
		}
		return r.limitKeep(c, wanted)
	})
}

// mayCreate checks the databases of the captures, and the user's permissions.
func (r *restoring) mayCreate(c *conn, captures []Capture) error {
	user, err := r.userOf(c)
	if err != nil {
		return err
	}
	for _, capture := range captures {
		if err := c.enter(capture.DB); err != nil {
			return err
		}
		// The last argument is a syntax error, so the command has no effect.
		if err := c.allows(user, append(capture.createCommand(), "no")); r.stops(err) {
			return err
		}
	}
	return nil
}

// limitKeep lowers KEEP to what the server accepts. The data of a large server may well fit a small
// one, such as that of a restore test.
func (r *restoring) limitKeep(c *conn, captures []Capture) error {
	maxMemory, err := c.maxMemory()
	if err != nil {
		return err
	}
	others := capturePlan{existing: r.captures.existing, conflicting: slices.Concat(r.captures.conflicting, captures)}
	available, needed := maxMemory/2-others.retainedBytes(), (&capturePlan{existing: captures}).retainedBytes()
	if maxMemory == 0 || needed <= available {
		return nil
	}
	limit := max(available/int64(len(captures)), catalog.MinKeep)
	for i, capture := range captures {
		if capture.Keep > limit {
			r.show.warn("KEEP of the capture %v is lowered from %s to %s, so that all captures fit into half of the server's maxmemory", capture, Size(capture.Keep), Size(limit))
			captures[i].Keep = limit
		}
	}
	return nil
}

// skipsCaptures reports whether err means that the server cannot have captures, and warns if so.
func (r *restoring) skipsCaptures(err error) bool {
	refused, ok := errors.AsType[refusal](err)
	if ok = ok && (refused.unknownCommand() || strings.Contains(refused.text, "feature level") || strings.Contains(refused.text, "several regions")); ok {
		r.show.warn("the backup's captures are skipped, because the server does not support captures: %s", refused.text)
	}
	return ok
}

// dropConflicting drops the captures whose names the backup uses.
func (r *restoring) dropConflicting(ctx context.Context) error {
	for _, c := range r.captures.conflicting {
		if err := r.top.inDatabase(ctx, c.DB, "CHANGES", "DROP", string(c.Name)); err != nil {
			return fmt.Errorf("cannot drop the capture %v, whose name the backup uses: %w", c, err)
		}
		r.show.warn("dropped the server's capture %v, whose name the backup uses", c)
	}
	return nil
}

// createCaptures creates as many of the planned captures as it can.
func (r *restoring) createCaptures(ctx context.Context) (failures error) {
	for _, c := range r.captures.create {
		err := r.top.inDatabase(ctx, c.DB, c.createCommand()...)
		if err == nil {
			r.done.Captures++
			continue
		}
		if r.skipsCaptures(err) {
			break
		}
		failures = errors.Join(failures, fmt.Errorf("the data was restored, but the capture %v cannot be created: %w", c, err))
		if isPassing(err) { // The others would time out too.
			break
		}
	}
	return failures
}

// inDatabase runs a command that any node accepts and that is safe to repeat.
func (t *topology) inDatabase(ctx context.Context, db int, args ...string) error {
	return t.anywhere(ctx, func(c *conn) error {
		if err := c.enter(db); err != nil {
			return err
		}
		_, err := c.do(args...)
		return err
	})
}
