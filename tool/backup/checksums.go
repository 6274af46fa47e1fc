package backup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"

	"github.com/quorate/quorate/tool/backup/place"
)

// This file detects missing or damaged backup files, both after writing a backup and for "quorate
// verify --files-only". The backup's manifest records the size and SHA-256 of each file as it is
// stored, so the files can be checked as a stream, without a decryption key and without decoding
// any value.

var errNoChecksums = errors.New("has no manifest with the SHA-256 of its files")

// storedFile is what a manifest records about one file.
type storedFile struct {
	name, sum string
	size      int64
}

// files returns the files that the manifest of a backup directory names.
func (m *Manifest) files() (all []storedFile) {
	for _, g := range m.Groups {
		all = append(all, storedFile{g.File, g.SHA256, cmp.Or(g.Stored, g.Bytes)})
	}
	if u := m.Users; u != nil {
		all = append(all, storedFile{u.File, u.SHA256, cmp.Or(u.Stored, u.Bytes)})
	}
	return all
}

// check reads back all files of a backup that was just written, including the manifest.
func (m *Manifest) check(ctx context.Context, p *place.Place, show *progress) error {
	text := m.encode()
	own := storedFile{manifestName, fmt.Sprintf("%x", sha256.Sum256(text)), int64(len(text))}
	_, err := checkFiles(ctx, p, append([]storedFile{own}, m.files()...), show)
	return err
}

// checkStored implements VerifyOptions.FilesOnly, and returns the number of bytes checked.
func (s *source) checkStored(ctx context.Context, show *progress) (int64, error) {
	if !s.dir {
		return 0, fmt.Errorf("%s %w: --files-only checks backup directories and log archives. "+
			"Verify RDB files without it, and with --identity if they are encrypted", s.path, errNoChecksums)
	}
	return checkFiles(ctx, s.place, s.manifest.files(), show)
}

// checkFiles reads the files and returns their total size. The error names the damaged ones.
func checkFiles(ctx context.Context, p *place.Place, files []storedFile, show *progress) (total int64, err error) {
	for _, f := range files {
		if f.name != filepath.Base(f.name) || f.sum == "" {
			return 0, fmt.Errorf("%s: %w: file %.80q", p.Path(""), errManifest, f.name)
		}
		total += f.size
	}
	show.begin("check", total)
	var problems []string
	for _, f := range files {
		problem, err := f.check(ctx, p, show)
		if err != nil {
			return 0, err
		}
		if problem != "" {
			problems = append(problems, fmt.Sprintf("%.120q %s", f.name, problem))
		}
	}
	if len(problems) > 0 {
		return 0, &damagedError{p.Path(""), summarize(problems)}
	}
	return total, nil
}

// check reads the file and describes how it differs from the record. An error means that it could
// not be read.
func (f storedFile) check(ctx context.Context, p *place.Place, show *progress) (problem string, err error) {
	r, err := p.Open(ctx, f.name, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return "is missing", nil
	}
	if err != nil {
		return "", err
	}
	sum := sha256.New()
	n, err := io.Copy(io.MultiWriter(sum, counted{show}), io.LimitReader(r, f.size+1))
	switch err = errors.Join(err, r.Close()); {
	case err != nil:
		return "", err
	case n != f.size:
		return fmt.Sprintf("has %d bytes instead of %d", max(n, r.Size()), f.size), nil
	case sumText(sum) != f.sum:
		return "does not match its recorded SHA-256", nil
	}
	return "", nil
}

// damagedError reports a backup whose files do not match its manifest.
type damagedError struct{ path, problem string }

func (e *damagedError) Error() string { return e.path + " is damaged: " + e.problem }
func (e *damagedError) Unwrap() error { return errDamaged }
