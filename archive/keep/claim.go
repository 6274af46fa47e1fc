package keep

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/tool/backup/place"
)

// Server is whose archive it is.
type Server struct {
	archive.About
	// Former are IDs that it has had before, as that of a node alone which others have joined.
	Former []string
}

// ErrForeign is returned for a place with the archive of another server: two would delete each other's files, and restore a mixture.
var ErrForeign = errors.New("the log archive at that location belongs to another server. Choose an empty location")

var errNoAbout = fmt.Errorf("the location has log archive files but no %s to identify their server. Choose an empty location", archive.AboutName)

// claim makes sure that the archive is this server's. An empty place becomes it. A lost or damaged
// archive.json is written again if the labels show that the files are this server's.
func claim(ctx context.Context, p Place, files []place.File, s Server) error {
	if slices.ContainsFunc(files, func(f place.File) bool { return f.Name == archive.AboutName }) {
		if err := check(ctx, p, s); !archive.IsLost(err) {
			return err
		}
	}
	if err := checkLabels(ctx, p, files, s); err != nil {
		return err
	}
	s.Format = archive.Format
	text, err := json.MarshalIndent(s.About, "", "  ")
	if err != nil {
		return err
	}
	if _, err := put(ctx, p, nil, archive.AboutName, func(w io.Writer) error { _, err := w.Write(append(text, '\n')); return err }); err != nil {
		return err
	}
	return check(ctx, p, s) // another server may have been faster
}

// checkLabels returns an error unless the place has no files of an archive, or a label names s.
func checkLabels(ctx context.Context, p Place, files []place.File, s Server) (unknown error) {
	for _, f := range slices.Backward(files) {
		if _, ok := archive.ParseName(f.Name); !ok {
			continue
		}
		l, err := archive.ReadLabel(ctx, p, f.Name)
		switch {
		case archive.IsLost(err):
			unknown = errNoAbout
		case err != nil:
			return err
		case s.is(l.About):
			return nil
		default:
			return errNoAbout
		}
	}
	return unknown
}

// is reports whether an archive belongs to this server.
func (s Server) is(about archive.About) bool {
	return about.Server == s.Server || slices.Contains(s.Former, about.Server)
}

// Check returns an error if a place has the archive of another server. One without an archive is right for every one.
func Check(ctx context.Context, p Place, s Server) error {
	if err := check(ctx, p, s); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func check(ctx context.Context, p Place, s Server) error {
	r, err := p.Open(ctx, archive.AboutName)
	if err != nil {
		return err
	}
	text, err := io.ReadAll(io.LimitReader(r, 1<<20))
	if err = errors.Join(err, r.Close()); err != nil {
		return err
	}
	var about archive.About
	if err := json.Unmarshal(text, &about); err != nil || about.Server == "" {
		return fmt.Errorf("%s: %w", archive.AboutName, archive.ErrDamaged)
	}
	switch {
	case about.Format > archive.Format:
		return fmt.Errorf("the log archive has format %d, but this release writes "+
			"format %d: use the newer release, or another location", about.Format, archive.Format)
	case !s.is(about):
		return ErrForeign
	}
	return nil
}
