package backup

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/quorate/quorate/tool/backup/place"
)

// This file reads several RDB files as one source. Other servers export a database as one file per
// shard, possibly compressed, without a manifest. A restore checks all of the files before it
// changes anything, and no key may occur in two of them.

// isRDB reports whether a file has the name of an RDB file, which may be compressed and encrypted.
func isRDB(name string) bool {
	name = strings.TrimSuffix(strings.TrimSuffix(name, sealedEnd), ".gz")
	return strings.HasSuffix(name, ".rdb") && !strings.HasPrefix(name, ".")
}

// openSources is like openSource, but accepts additional files. The caller must close the source.
func openSources(ctx context.Context, from string, more []string, o place.Options) (*source, error) {
	first, err := openSource(ctx, from, o)
	if err != nil || len(more) == 0 {
		return first, err
	}
	all := &source{path: fmt.Sprintf("%s and %d more", first.path, len(more)), files: []*source{first}, size: first.size}
	for _, text := range more {
		s, err := openSource(ctx, text, o)
		if err != nil {
			return nil, errors.Join(err, all.close())
		}
		all.files = append(all.files, s)
		all.size += max(0, s.size)
	}
	for _, s := range all.files {
		if s.dir || len(s.files) > 0 {
			return nil, errors.Join(fmt.Errorf("%s is not a single file: multiple sources must be RDB files that belong together", s.path), all.close())
		}
	}
	return all, nil
}

// close closes the connections to the source's locations.
func (s *source) close() (err error) {
	for _, f := range s.files {
		if f.place != s.place {
			err = errors.Join(err, f.place.Close())
		}
	}
	if s.place != nil {
		err = errors.Join(err, s.place.Close())
	}
	return err
}

// lookForFiles uses the RDB files in a directory as the source, and reports whether there are any.
// It rejects the files of a Quorate backup, because without the manifest a missing file would go
// unnoticed.
func (s *source) lookForFiles(ctx context.Context) (found bool) {
	files, err := s.place.List(ctx)
	// Some locations cannot be listed.
	if err != nil || slices.ContainsFunc(files, func(f place.File) bool { return isPart(f.Name) }) {
		return false
	}
	slices.SortFunc(files, func(a, b place.File) int { return strings.Compare(a.Name, b.Name) })
	s.size = 0
	for _, f := range files {
		if !f.Dir && isRDB(f.Name) && f.Name == filepath.Base(f.Name) {
			s.files = append(s.files, &source{place: s.place, path: s.place.Path(f.Name), name: f.Name, size: f.Size})
			s.size += f.Size
		}
	}
	return len(s.files) > 0
}

// readFiles reads the files of a source without a manifest of its own.
func (s *source) readFiles(ctx context.Context, show *progress, c *Contents, visit visitor) error {
	files := s.files
	if len(files) == 0 {
		files = []*source{s}
	}
	for _, f := range files {
		f.identities = s.identities
		keys, expires := c.Keys, c.Expires
		f.limits, f.sums = s.limits, s.sums
		if err := f.readFile(ctx, f.name, nil, show, c, visit); err != nil {
			return err
		}
		if m := f.manifest; m != nil && (m.Keys != c.Keys-keys || m.Expires != c.Expires-expires) {
			return fmt.Errorf("%s: %w: it has %d keys and %d with an expiry, but the manifest lists %d and %d", f.path, errDamaged, c.Keys-keys, c.Expires-expires, m.Keys, m.Expires)
		}
	}
	return nil
}
