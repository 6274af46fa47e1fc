package backup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/tool/backup/place"
)

// remoteDestination writes a backup through package place. It is used for URLs and for all backups
// of a series.
//
// Locations can only commit one file at a time, so a backup is committed by its last file: the
// manifest, or the only file of a single-file backup. Renaming a temporary directory, as other
// local backups do, would copy every object in a bucket and need separate code for each backend.
//
// All other files have unique names, so the previous backup stays intact until its manifest is
// replaced. Only the files in that old manifest are then deleted, because any others may belong to
// a backup in progress.
type remoteDestination struct {
	ctx    context.Context
	place  *place.Place
	single bool
	force  bool
	suffix string        // Makes the file names unique.
	last   *place.Writer // The file that commits the backup.
	say    func(format string, args ...any)
	done   bool

	uncertain bool // The manifest may have been stored, even if its upload failed.
	replaces  bool // That manifest overwrites the one of a previous backup.

	mu    sync.Mutex
	files map[string]int64 // The sizes of the uploaded files, by name.
}

func openElsewhere(ctx context.Context, to string, force bool, o place.Options) (*remoteDestination, error) {
	p, err := place.Open(to, o)
	if err != nil {
		return nil, err
	}
	return beginRemote(ctx, p, Single(to), force, o.Say)
}

// beginRemote starts a backup in p, and takes responsibility for closing p.
func beginRemote(ctx context.Context, p *place.Place, single, force bool, say func(format string, args ...any)) (e *remoteDestination, err error) {
	e = &remoteDestination{ctx: ctx, place: p, single: single, force: force, say: say, files: map[string]int64{}}
	e.suffix = time.Now().UTC().Format("20060102T150405-") + strings.ToLower(rand.Text()[:8])
	name := manifestName
	if e.single {
		name = ""
	}
	if e.last, err = p.Create(ctx, name); err == nil { // Fail early if the location is read-only.
		_, err = e.previousFiles()
	}
	if err != nil {
		return nil, errors.Join(err, p.Close())
	}
	return e, nil
}

// previousFiles returns the files that the existing backup's manifest names. It returns an error if
// a backup exists and force is not set, or if the location contains unrelated files.
func (e *remoteDestination) previousFiles() (old []string, err error) {
	if e.single {
		_, err := e.place.Size(e.ctx, "")
		if err == nil && !e.force {
			err = fmt.Errorf("%s %w", e.place.Path(""), errExists)
		}
		if errors.Is(err, fs.ErrNotExist) {
			err = nil
		}
		return nil, err
	}
	files, err := e.place.List(e.ctx)
	if err != nil {
		return nil, err
	}
	there := false
	for _, f := range files {
		if f.Dir || !isPart(f.Name) {
			return nil, fmt.Errorf("%s contains %s, which is not part of a backup: use a separate path for the backup", e.place.Path(""), f.Name)
		}
		there = there || f.Name == manifestName
	}
	switch {
	case !there:
		return nil, nil
	case !e.force:
		return nil, fmt.Errorf("%s %w", e.place.Path(""), errExists)
	}
	s := &source{place: e.place, path: e.place.Path("")}
	if err := s.readManifest(e.ctx); errors.Is(err, errManifest) {
		return nil, nil // Replace the invalid manifest. Its files are unknown, so they stay.
	} else if err != nil {
		return nil, err
	}
	for _, p := range s.manifest.Groups {
		old = append(old, p.File)
	}
	if u := s.manifest.Users; u != nil {
		old = append(old, u.File)
	}
	return slices.DeleteFunc(old, func(name string) bool { return !isPart(name) || path.Base(name) != name }), nil
}

func (e *remoteDestination) Name(name string) string {
	end := path.Ext(name)
	return strings.TrimSuffix(name, end) + "-" + e.suffix + end
}

func (e *remoteDestination) Create(name string) (object, error) {
	if name == "" || name == manifestName {
		return lastObject{e.last}, nil
	}
	w, err := e.place.Create(e.ctx, name)
	return remoteObject{w, e, name}, err
}

// lastObject is the file that commits the backup, so only Commit really closes it.
type lastObject struct{ *place.Writer }

func (lastObject) Close() error  { return nil }
func (o lastObject) Drop() error { return o.Abort() }

type remoteObject struct {
	*place.Writer
	e    *remoteDestination
	name string
}

func (o remoteObject) Drop() error { return o.Abort() }

func (o remoteObject) Close() error {
	err := o.Writer.Close()
	if err == nil {
		o.e.recordUpload(o.name, o.Size())
	}
	return err
}

// recordUpload notes a finished file for checkUploads and Abort.
func (e *remoteDestination) recordUpload(name string, size int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.files[name] = size
}

func (e *remoteDestination) Commit() error {
	old, err := e.previousFiles() // Another backup may have been committed meanwhile.
	if err == nil && !e.single {
		err = e.checkUploads()
	}
	if err == nil {
		e.uncertain, e.replaces = !e.single, len(old) > 0
		err = e.last.Close()
	}
	if err != nil {
		return err
	}
	e.done = true
	for _, name := range old {
		if err := e.place.Remove(e.ctx, name); err != nil {
			e.say("warning: the backup is complete, but a file of the previous backup could not be deleted: %v", err)
		}
	}
	return e.place.Close()
}

// checkUploads verifies that the location lists every uploaded file with the right size.
func (e *remoteDestination) checkUploads() error {
	files, err := e.place.List(e.ctx)
	if err != nil {
		return err
	}
	sizes := map[string]int64{}
	for _, f := range files {
		sizes[f.Name] = f.Size
	}
	for name, size := range e.files {
		if there, found := sizes[name]; !found || there != size {
			return fmt.Errorf("%s: uploaded %d bytes, but the stored file has %d", e.place.Path(name), size, there)
		}
	}
	return nil
}

func (e *remoteDestination) Size() (int64, error) { return e.last.Size(), nil }

func (e *remoteDestination) Abort() error {
	if e.done {
		return nil
	}
	e.done = true
	ctx, cancel := context.WithTimeout(context.WithoutCancel(e.ctx), 15*time.Second)
	defer cancel()
	if e.mayBeCommitted(ctx) {
		e.say("warning: the files of the new backup were kept in %s, because its manifest may have been stored", e.place.Path(""))
		return e.place.Close()
	}
	err := e.last.Abort()
	for name := range e.files {
		err = errors.Join(err, e.place.Remove(ctx, name))
	}
	if err != nil { // Only warn: the error that caused the abort matters more.
		e.say("warning: files of the incomplete backup may remain: %v", err)
	}
	return e.place.Close()
}

// mayBeCommitted reports whether a manifest may name the uploaded files although Commit failed.
func (e *remoteDestination) mayBeCommitted(ctx context.Context) bool {
	if !e.uncertain {
		return false
	}
	if e.replaces { // A delayed request could still overwrite the previous manifest.
		return true
	}
	_, err := e.place.Size(ctx, manifestName)
	return !errors.Is(err, fs.ErrNotExist)
}
