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

// elsewhere is a destination that a URL names. What places have in common is that a file appears as a whole, so a backup appears with its last
// one: the manifest, or the one file that it is. Making all files under another name and renaming the directory, as on this machine, was the
// other way: a bucket would copy everything, and every kind of place would need a way of its own.
//
// The other files have names that no other backup has. So an older one stays whole until the manifest is another, and only then are the files
// deleted that the old manifest names, no others: they may be of a backup that is being taken.
type elsewhere struct {
	ctx    context.Context
	place  *place.Place
	single bool
	force  bool
	mark   string        // in the names of files
	last   *place.Writer // the file with which the backup appears
	say    func(format string, args ...any)
	done   bool

	mu    sync.Mutex
	files map[string]int64 // that are there, with their sizes
}

func openElsewhere(ctx context.Context, to string, force bool, o place.Options) (*elsewhere, error) {
	p, err := place.Open(to, o)
	if err != nil {
		return nil, err
	}
	return beginElsewhere(ctx, p, Single(to), force, o.Say)
}

// beginElsewhere begins a backup at a place, which is closed with it.
func beginElsewhere(ctx context.Context, p *place.Place, single, force bool, say func(format string, args ...any)) (e *elsewhere, err error) {
	e = &elsewhere{ctx: ctx, place: p, single: single, force: force, say: say, files: map[string]int64{}}
	e.mark = time.Now().UTC().Format("20060102T150405-") + strings.ToLower(rand.Text()[:8])
	name := manifestName
	if e.single {
		name = ""
	}
	if e.last, err = p.Create(ctx, name); err == nil { // at once, as there are places that can only be read from
		_, err = e.before()
	}
	if err != nil {
		return nil, errors.Join(err, p.Close())
	}
	return e, nil
}

// before returns the files of the backup that is there. If it isn't to be replaced, or something else is there, that is an error.
func (e *elsewhere) before() (old []string, err error) {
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
		return nil, nil // it is replaced; which files are its own nobody knows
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

func (e *elsewhere) Name(name string) string {
	end := path.Ext(name)
	return strings.TrimSuffix(name, end) + "-" + e.mark + end
}

func (e *elsewhere) Create(name string) (object, error) {
	if name == "" || name == manifestName {
		return lastObject{e.last}, nil
	}
	w, err := e.place.Create(e.ctx, name)
	return remoteObject{w, e, name}, err
}

// lastObject is the file with which the backup appears: Commit closes it.
type lastObject struct{ *place.Writer }

func (lastObject) Close() error  { return nil }
func (o lastObject) Drop() error { return o.Abort() }

type remoteObject struct {
	*place.Writer
	e    *elsewhere
	name string
}

func (o remoteObject) Drop() error { return o.Abort() }

func (o remoteObject) Close() error {
	err := o.Writer.Close()
	if err == nil {
		o.e.has(o.name, o.Size())
	}
	return err
}

// has remembers that a file is there.
func (e *elsewhere) has(name string, size int64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.files[name] = size
}

func (e *elsewhere) Commit() error {
	old, err := e.before() // another may have come meanwhile
	if err == nil && !e.single {
		err = e.complete()
	}
	if err == nil {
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

// complete returns an error if the place doesn't have what it has taken.
func (e *elsewhere) complete() error {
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

func (e *elsewhere) Size() (int64, error) { return e.last.Size(), nil }

func (e *elsewhere) Abort() error {
	if e.done {
		return nil
	}
	e.done = true
	ctx, cancel := context.WithTimeout(context.WithoutCancel(e.ctx), 15*time.Second)
	defer cancel()
	err := e.last.Abort()
	for name := range e.files {
		err = errors.Join(err, e.place.Remove(ctx, name))
	}
	if err != nil { // what has gone wrong before says more
		e.say("warning: files of the incomplete backup may remain: %v", err)
	}
	return e.place.Close()
}
