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

// This file keeps two servers from writing their log archives to the same location. The file
// archive.json names the owner, and a shard's primary checks it before its first upload. The owner
// is also named in the label, a small unencrypted file beside each base snapshot and log file.

// Server identifies the owner of an archive.
type Server struct {
	archive.About
	// Former lists the server's earlier IDs, such as its ID as a single node before others joined.
	Former []string
}

// ErrForeign means that a backup location contains another server's archive. Two servers that
// shared one would delete each other's files, and a restore would mix their data.
var ErrForeign = errors.New("the log archive at that location belongs to another server. Choose an empty location")

var errNoAbout = fmt.Errorf("the location has log archive files but no %s to identify their server. Choose an empty location", archive.AboutName)

// claim checks that the archive belongs to s, and claims an empty location by writing archive.json.
// It rewrites a lost or damaged archive.json if the labels show that the files belong to s.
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
	return check(ctx, p, s) // Another server may have claimed the location concurrently.
}

// checkLabels returns an error unless the location has no base or log files, or a label names s.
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

// Check returns an error if a location's archive.json names another server, has a newer format or
// cannot be read. A location without that file passes.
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
