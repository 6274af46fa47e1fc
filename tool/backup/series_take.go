package backup

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/tool/backup/place"
)

// This file adds a backup to a series and enforces the series' retention. A series is a named
// sequence of backups in one location, each in a directory named after the series and the time. A
// backup counts as good only after it has been read back and a marker file has been written beside
// it. Older backups are deleted only then, so failing runs never remove the last good one.

// unfinishedFor is the age at which an unfinished backup counts as abandoned and is deleted.
const unfinishedFor = 24 * time.Hour

// KeepAll as Series.Keep disables all deletion, including that of unfinished backups.
const KeepAll time.Duration = -1

// Series names a series of backups and sets its retention.
type Series struct {
	Name string
	Keep time.Duration // Maximum age, except for the newest good backup; 0 means no limit.
}

// TakeSeries takes a backup as Take does, into a new directory in o.To, and verifies it by reading
// it back. Only then does it delete expired backups. If the backup fails, both pointers are nil. An
// error with non-nil results means that only the cleanup failed.
func TakeSeries(ctx context.Context, o TakeOptions, series Series) (*Manifest, *Saved, error) {
	show := newProgress(o.Progress)
	defer show.end()
	if err := CheckSeries(series.Name); err != nil {
		return nil, nil, err
	}
	p, err := place.Open(o.To, place.Options{Timeout: o.From.Timeout, Say: show.say})
	if err != nil {
		return nil, nil, err
	}
	m, s, err := takeSeries(ctx, p, o, series, show)
	return m, s, errors.Join(err, p.Close())
}

func takeSeries(ctx context.Context, p *place.Place, o TakeOptions, series Series, show *progress) (*Manifest, *Saved, error) {
	all, err := listSeries(ctx, p)
	if err != nil {
		return nil, nil, err
	}
	s := &Saved{Series: series.Name, Time: nextTime(all, series.Name, time.Now(), show), State: Good, Encrypted: len(o.Recipients) > 0}
	s.ID = idOf(s.Series, s.Time)
	dir := p.Sub(s.ID)
	to, err := beginRemote(ctx, dir, false, false, show.say)
	if err != nil {
		return nil, nil, err
	}
	m, err := (&taking{to: to, show: show}).take(ctx, o)
	if err == nil {
		if err = m.check(ctx, dir, show); err != nil {
			err = fmt.Errorf("the backup failed verification because the stored data differs from what was sent: %w", err)
		}
	}
	if err != nil {
		_ = p.Remove(context.WithoutCancel(ctx), s.ID) // Removes the directory if it is empty.
		if errors.Is(err, errExists) {
			err = fmt.Errorf("%s was created by another run that started in the same second: give "+
				"each database its own series, and each series only one schedule", dir.Path(""))
		}
		return nil, nil, err
	}
	s.Keys, s.Bytes = m.Keys, m.Bytes
	if err := mark(ctx, p, s, m); err != nil {
		return nil, nil, err
	}
	if err := prune(ctx, p, series, time.Now(), show); err != nil {
		return m, s, fmt.Errorf("the backup succeeded, but older backups could not be deleted: %w", err)
	}
	return m, s, nil
}

// nextTime returns the time for the next backup's name, which is later than all in the series.
func nextTime(all []Saved, series string, now time.Time, show *progress) time.Time {
	now = now.UTC().Truncate(time.Second)
	last := newest(all, series, func(*Saved) bool { return true })
	if last == nil || last.Time.Before(now) {
		return now
	}
	if ahead := last.Time.Sub(now); ahead > time.Minute {
		show.warn("%s is dated %v in the future, so a clock is or was wrong. "+
			"The new backup is named as if taken one second after it", last.ID, ahead)
	}
	return last.Time.Add(time.Second)
}

// mark writes the marker of a verified backup. The marker contains the manifest's checksum in the
// format of sha256sum.
func mark(ctx context.Context, p *place.Place, s *Saved, m *Manifest) error {
	s.mark = s.markOf()
	w, err := p.Create(ctx, s.mark)
	if err != nil {
		return err
	}
	if _, err := fmt.Fprintf(w, "%x  %s/%s\n", sha256.Sum256(m.encode()), s.ID, manifestName); err != nil {
		return errors.Join(err, w.Abort())
	}
	return w.Close()
}

// prune deletes the expired backups of a series. It runs after a successful backup.
func prune(ctx context.Context, p *place.Place, series Series, now time.Time, show *progress) error {
	if series.Keep == KeepAll {
		return nil
	}
	all, err := listSeries(ctx, p) // Another run may have finished meanwhile.
	if err != nil {
		return err
	}
	newestIntact(ctx, p, all, series.Name) // corrects the states, so that a damaged backup displaces no good one
	for _, s := range outdated(all, series, now) {
		if err := removeSaved(ctx, p, s); err != nil {
			return err
		}
		show.say("deleted: %s, which was %s", s.ID, s.State)
	}
	return nil
}

// outdated returns the backups to delete. It never includes the newest good backup, and returns
// none if the series has no good backup.
func outdated(all []Saved, series Series, now time.Time) (old []Saved) {
	last := newest(all, series.Name, isGood)
	for _, s := range all {
		keep := unfinishedFor
		switch s.State {
		case Good, Damaged:
			keep = series.Keep
		case Unreadable:
			continue // it may be the newest good one
		case Unfinished, Missing:
		}
		if s.Series == series.Name && keep > 0 && now.Sub(s.Time) > keep && last != nil && s.ID != last.ID {
			old = append(old, s)
		}
	}
	return old
}

// removeSaved deletes a backup. It deletes the marker first, so that a partly deleted backup is
// never listed as good.
func removeSaved(ctx context.Context, p *place.Place, s Saved) error {
	if s.mark != "" {
		if err := p.Remove(ctx, s.mark); err != nil {
			return err
		}
	}
	dir := p.Sub(s.ID)
	files, err := dir.List(ctx)
	if err != nil {
		return err
	}
	for _, f := range files {
		if f.Dir {
			return fmt.Errorf("%s contains the directory %s, which is not part of a backup", dir.Path(""), f.Name)
		}
		if err := dir.Remove(ctx, f.Name); err != nil {
			return err
		}
	}
	return p.Remove(ctx, s.ID)
}
