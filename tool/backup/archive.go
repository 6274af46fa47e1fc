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

// ArchiveOptions say how an archive is read.
type ArchiveOptions struct {
	Timeout    time.Duration  // for which nothing may move on a connection to where it is
	Identities []age.Identity // that open it if it is encrypted
	Machine    fsm.Options    // for the machines that its entries are applied to
	Progress   io.Writer
}

// Archive is what a server writes all the time, so that its data come back as they were at any second. Close must follow.
type Archive struct {
	*moment.Archive
	place *place.Place
	show  *progress
	o     moment.Options
}

// ErrNoArchive is returned, with the reason, for a place without an archive. It may have a backup: who may read that needn't have the right to hear
// that there is nothing else.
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
		_ = r.Close() // it is read again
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

// Close ends connections.
func (a *Archive) Close() error {
	a.show.end()
	return a.place.Close()
}

// archivePlace is a place as the reader of an archive sees it.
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

// archiveProgress shows how far the reading has come.
type archiveProgress struct{ p *progress }

// Begin implements moment.Progress.
func (a archiveProgress) Begin(what string, total int64) { a.p.begin(what, total) }

// Add implements moment.Progress.
func (a archiveProgress) Add(bytes int64) { a.p.add(bytes, 0) }

// Say implements moment.Progress.
func (a archiveProgress) Say(format string, args ...any) { a.p.warn(format, args...) }

// Reach makes sure that a server can be reached, and takes what the access says.
func Reach(ctx context.Context, to Access, progress io.Writer) error {
	show := newProgress(progress)
	defer show.end()
	_, err := discover(ctx, to, show)
	return err
}
