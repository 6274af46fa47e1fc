package keep

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/tool/backup/place"
)

// This file detects lost or damaged files in the log archive before a point-in-time restore needs
// them. Restoring a shard takes a snapshot (a base) and an unbroken chain of log files after it. A
// label holds a file's checksums, and a leader is the uploader of one shard.
//
// A check lists the archive and follows each shard's files back from the newest log file to a base.
// It reads a file when it first sees it, when the listing shows a change, and once a day. A broken
// chain is repaired with a new base: the lost entries may have left the Raft log long ago.

const (
	checkEvery  = 30 * time.Second
	rereadAfter = 24 * time.Hour
	// listingShare stretches the pause so that listing a large archive takes 1% of the time.
	listingShare = 100
)

// verdict is the result of the last check of a shard.
type verdict struct {
	at      time.Time
	breaks  uint64        // bases.breaks at that time: a later break voids the verdict
	since   time.Duration // time (as in moment.at) of a restore point in the intact chain, or 0
	problem error         // damage that is not repaired yet
}

// checker checks the files of one shard for one leader. Only archiver.checks uses it.
type checker struct {
	read     map[string]readFile
	listed   []place.File // the shard's files and labels at the last check
	reported string       // the last damage that was logged
}

// readFile is a file that matched its label.
type readFile struct {
	file, label place.File
	last        uint64
	at          time.Time
}

// subject is a leader's state before the listing, which must therefore show its files.
type subject struct {
	*leader
	sent   position
	breaks uint64
	ready  bool // a log file was sent, and no base is outstanding
}

func (l *leader) subject() subject {
	sent := l.state.position()
	breaks, settled := l.bases.settled(l.term, sent.index)
	return subject{leader: l, sent: sent, breaks: breaks, ready: settled && sent.index != 0}
}

// checks checks the archive regularly, and soon after a leader needs a verdict, until ctx ends.
func (n *archiver) checks(ctx context.Context) {
	var next time.Time
	for wait := n.tuning.poll; retry.Sleep(ctx, wait); {
		var all []subject
		due, leaders := time.Now().After(next), n.leaders()
		for _, l := range leaders {
			if s := l.subject(); s.sent.index != 0 {
				all = append(all, s)
				due = due || s.ready && l.restorableSince() == 0
			}
		}
		if len(leaders) == 0 {
			n.recordResult(task{kind: checking}, nil)
		}
		if wait = n.tuning.poll; !due || len(all) == 0 {
			continue
		}
		listing, err := n.check(ctx, all)
		if ctx.Err() != nil {
			return
		}
		n.recordResult(task{kind: checking}, err)
		n.checked.Store(true)
		next, wait = time.Now().Add(max(n.tuning.check, listingShare*listing)), n.tuning.send/2
		if err != nil {
			next, wait = time.Now(), max(2*n.tuning.send, listing)
		}
	}
}

// check checks all shards with one listing, and returns how long that took.
func (n *archiver) check(ctx context.Context, all []subject) (listing time.Duration, err error) {
	began := time.Now()
	files, err := n.t.Place.List(ctx)
	if listing = time.Since(began); err != nil {
		return listing, err
	}
	byGroup := map[uint32][]place.File{}
	for _, f := range files {
		if name, ok := described(f.Name); ok {
			byGroup[name.Group] = append(byGroup[name.Group], f)
		}
	}
	for _, s := range all {
		err = errors.Join(err, n.checkShard(ctx, s, byGroup[s.g.ID()]))
	}
	if server, known := n.o.Server(); known {
		err = errors.Join(err, claim(ctx, n.t.Place, files, server))
	}
	return listing, err
}

// checkShard gives a shard its verdict, and starts the repair of a broken chain.
func (n *archiver) checkShard(ctx context.Context, s subject, files []place.File) error {
	listed := make(map[string]place.File, len(files))
	var names []archive.File
	for _, f := range files {
		listed[f.Name] = f
		if name, ok := archive.ParseName(f.Name); ok {
			names = append(names, name)
		}
	}
	damage := s.checker.vanished(s.leader, listed)
	s.checker.listed = files
	read := map[string]readFile{}
	sound := func(f archive.File) (uint64, bool, error) {
		name := f.Name()
		if _, labeled := listed[archive.LabelPrefix+name]; !labeled {
			return 0, false, nil // an earlier release wrote it, or it is still being written
		}
		r, err := s.checker.verify(ctx, n.t, listed, name)
		if archive.IsLost(err) {
			damage = fmt.Errorf("%s: %w", name, err)
			return 0, false, nil
		} else if err != nil {
			return 0, false, err
		}
		read[name] = r
		return r.last, true, nil
	}
	last, complete, err := sound(s.sent.log)
	switch {
	case err != nil:
		return err
	case !complete || last < s.sent.index:
		complete, damage = false, fmt.Errorf("%s is missing or damaged", s.sent.log.Name())
		if s.state.position().log == s.sent.log {
			s.resend.Store(true) // the leader still has it in memory
		}
	case !s.ready:
		return nil
	default:
		var needed uint64
		if complete, needed, err = archive.Chain(names, s.sent.log, s.sent.index, sound); err != nil {
			return err
		}
		if s.checker.read = read; !complete {
			defer s.bases.require(needed) // after the verdict, which reports the damage
		}
	}
	if s.judge(complete, damage) {
		n.damage.Add(1)
		n.o.Log.Warn("the log archive has lost data: older restore points may be unusable; rewriting the files that new ones need",
			"shard", s.g.ID(), "place", n.t.Shown, "reason", damage)
	}
	return nil
}

// judge records a verdict, and reports whether the damage is new.
func (s subject) judge(complete bool, damage error) (isNew bool) {
	if isNew = damage != nil && damage.Error() != s.checker.reported; isNew {
		s.checker.reported = damage.Error()
	}
	v := s.lastVerdict()
	switch {
	case !complete && damage != nil:
		v.since, v.problem = 0, fmt.Errorf("shard %d cannot be restored until the archive is repaired: %w", s.g.ID(), damage)
	case !complete:
		v.since = 0
	case v.since == 0 || v.breaks != s.breaks || isNew:
		v.since, v.problem = s.sent.until, nil
	}
	if complete && damage == nil {
		s.checker.reported = ""
	}
	v.at, v.breaks = time.Now(), s.breaks
	s.verdict.Store(&v)
	return isNew
}

// lastVerdict returns the result of the last check, the zero value before the first.
func (l *leader) lastVerdict() verdict {
	if v := l.verdict.Load(); v != nil {
		return *v
	}
	return verdict{}
}

// restorableSince returns a time from which the shard can be restored, or 0 if no check says so.
func (l *leader) restorableSince() time.Duration {
	if v := l.lastVerdict(); v.breaks == l.subject().breaks {
		return v.since
	}
	return 0
}

// verify compares a file with its label, unless that was done recently and neither has changed.
func (c *checker) verify(ctx context.Context, t *Target, listed map[string]place.File, name string) (readFile, error) {
	now := readFile{file: listed[name], label: listed[archive.LabelPrefix+name], at: time.Now()}
	same := func(a, b place.File) bool { return a.Size == b.Size && a.Changed.Equal(b.Changed) }
	if old, ok := c.read[name]; ok && same(old.file, now.file) && same(old.label, now.label) && now.at.Sub(old.at) < rereadAfter {
		return old, nil
	}
	_, version, err := archive.Verify(ctx, t.Place, name)
	now.last = version.Last
	return now, err
}

// vanished returns an error if files of the last listing are gone although they have not expired.
func (c *checker) vanished(l *leader, listed map[string]place.File) error {
	var gone []string
	for _, f := range c.listed {
		if _, there := listed[f.Name]; !there {
			gone = append(gone, f.Name)
		}
	}
	if len(gone) > 0 && l.t.Keep > 0 {
		expired := map[string]bool{}
		for _, name := range withLabels(expiredFiles(l.g.ID(), c.listed, l.t.horizon()), c.listed, l.t.horizon()) {
			expired[name] = true
		}
		gone = slices.DeleteFunc(gone, func(name string) bool { return expired[name] })
	}
	if len(gone) == 0 {
		return nil
	}
	return fmt.Errorf("files were deleted (%d, such as %s)", len(gone), gone[0])
}
