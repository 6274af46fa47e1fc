package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"time"

	"filippo.io/age"

	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/archive/moment"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/tool/backup/place"
)

// ArchiveOptions configure the reading of a log archive.
type ArchiveOptions struct {
	Timeout    time.Duration  // Idle timeout for connections to the location.
	Identities []age.Identity // Private keys for an encrypted archive.
	Machine    fsm.Options    // For the state machines that replay the entries.
	Progress   io.Writer
}

// Archive is an open log archive: the snapshots and log entries that a server saves continuously
// for point-in-time restores. The caller must close it.
type Archive struct {
	*moment.Archive
	place *place.Place
	show  *progress
	o     moment.Options
}

// ErrNoArchive is wrapped by the error for a location in which no log archive was found. That
// includes access errors, because a user who may read a backup may lack the permission to learn
// that other files do not exist.
var ErrNoArchive = errors.New("not a log archive")

// OpenArchive opens an archive by a path or a URL.
func OpenArchive(ctx context.Context, from string, o ArchiveOptions) (*Archive, error) {
	if info, err := os.Stat(from); Single(from) || !place.IsURL(from) && (err != nil || !info.IsDir()) {
		return nil, fmt.Errorf("%s: %w", place.Shown(from), ErrNoArchive)
	}
	show := newProgress(o.Progress)
	p, err := place.Open(from, place.Options{Timeout: o.Timeout, Say: show.say})
	if err != nil {
		return nil, err
	}
	r, err := p.Open(ctx, archive.AboutName, 0)
	if err == nil {
		_ = r.Close() // moment.Open reads it.
	} else if !errors.Is(err, fs.ErrNotExist) || !hasArchiveFiles(ctx, p) {
		return nil, errors.Join(fmt.Errorf("%w: %w", ErrNoArchive, err), p.Close())
	}
	read := moment.Options{Identities: o.Identities, Machine: o.Machine, Progress: archiveProgress{show}}
	a, err := moment.Open(ctx, archivePlace{p}, read)
	if err != nil {
		return nil, errors.Join(err, p.Close())
	}
	return &Archive{a, p, show, read}, nil
}

// hasArchiveFiles reports whether a location has bases or log files. Not every location can list.
func hasArchiveFiles(ctx context.Context, p *place.Place) bool {
	files, _ := p.List(ctx)
	return slices.ContainsFunc(files, func(f place.File) bool { _, ok := archive.ParseName(f.Name); return ok })
}

// Close ends the progress display and closes the connections to the location.
func (a *Archive) Close() error {
	a.show.end()
	return a.place.Close()
}

// archivePlace adapts a backup location to moment.Place.
type archivePlace struct{ p *place.Place }

// Files implements moment.Place.
func (a archivePlace) Files(ctx context.Context) (map[string]int64, error) {
	files, err := a.p.List(ctx)
	sizes := make(map[string]int64, len(files))
	for _, f := range files {
		if !f.Dir {
			sizes[f.Name] = f.Size
		}
	}
	return sizes, err
}

// Open implements moment.Place.
func (a archivePlace) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	r, err := a.p.Open(ctx, name, 0)
	if err != nil {
		return nil, err
	}
	return r, nil
}

// archiveProgress adapts the progress display to moment.Progress.
type archiveProgress struct{ p *progress }

// Begin implements moment.Progress.
func (a archiveProgress) Begin(what string, total int64) { a.p.begin(what, total) }

// Add implements moment.Progress.
func (a archiveProgress) Add(bytes int64) { a.p.add(bytes, 0) }

// Say implements moment.Progress.
func (a archiveProgress) Say(format string, args ...any) { a.p.warn(format, args...) }

// Reach checks that a server is reachable and accepts the credentials.
func Reach(ctx context.Context, to Access, progress io.Writer) error {
	show := newProgress(progress)
	defer show.end()
	_, err := discover(ctx, to, show)
	return err
}
