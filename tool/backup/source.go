package backup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"filippo.io/age"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/tool/backup/place"
)

// source is a backup, or an RDB file of whatever server.
type source struct {
	place    *place.Place
	path     string    // for people
	manifest *Manifest // of a directory at once, of one file when it was read to its end; nil: it is no backup
	dir      bool
	files    []*source // of a data set in several files without a manifest
	name     string    // of such a file in the place
	size     int64     // of all files
	// identities open files that are encrypted.
	identities    []age.Identity
	warnedModules bool // about skipped data of Redis modules
	unique        bool // no key is there twice; backups that a manifest describes are always so
	// limits decide the encodings of decoded values. Nil selects the defaults.
	limits *keyspace.Limits
	// sums, if not nil, has the SHA-256 of each file that was read, by path. Later passes must agree.
	sums map[string]string
}

// maxManifest bounds what is read as a manifest: that of a shard has some hundred bytes.
const maxManifest = 64 << 20

// openSource looks at what a path or a URL names. Whoever calls it closes the place.
func openSource(ctx context.Context, path string, o place.Options) (*source, error) {
	p, err := place.Open(path, o)
	if err != nil {
		return nil, err
	}
	s := &source{place: p, path: p.Path("")}
	if place.IsURL(path) {
		err = s.lookElsewhere(ctx, Single(path))
	} else {
		err = s.look(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, p.Close())
	}
	return s, nil
}

// look finds out what a path of this machine is.
func (s *source) look(ctx context.Context) error {
	info, err := os.Stat(s.path)
	if err != nil {
		return err
	}
	s.size = info.Size()
	if !info.IsDir() {
		return nil
	}
	err = s.readManifest(ctx)
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := s.mayBeSeries(ctx); err != nil {
		return err
	}
	return s.whatElse(ctx)
}

// lookElsewhere finds out whether a place has a backup of several files or is one file: for some places both look alike.
func (s *source) lookElsewhere(ctx context.Context, single bool) error {
	file := func() (err error) {
		if s.size, err = s.place.Size(ctx, ""); errors.Is(err, place.ErrDirectory) {
			return fs.ErrNotExist // as in a bucket, there is no such file
		}
		return err
	}
	tree := func() error { return s.readManifest(ctx) }
	ways := []func() error{tree, file}
	if single {
		ways = []func() error{file, tree}
	}
	first := ways[0]()
	if first == nil || errors.Is(first, errManifest) || ctx.Err() != nil {
		return first
	}
	second := ways[1]()
	switch {
	case second == nil || !errors.Is(second, fs.ErrNotExist):
		return second
	case errors.Is(first, fs.ErrNotExist):
		if err := s.mayBeSeries(ctx); err != nil {
			return err
		}
		if s.lookForFiles(ctx) {
			return nil
		}
		if err := s.mayHaveArchives(ctx); err != nil {
			return err
		}
		return fmt.Errorf("%s is not a backup: it is neither a file nor a directory that contains a %s: %w", s.path, manifestName, fs.ErrNotExist)
	}
	return first
}

// readManifest reads the manifest of a backup of several files.
func (s *source) readManifest(ctx context.Context) error {
	r, err := s.place.Open(ctx, manifestName, 0)
	if err != nil {
		return err
	}
	text, err := io.ReadAll(io.LimitReader(r, maxManifest))
	if err = errors.Join(err, r.Close()); err != nil {
		return fmt.Errorf("%s is not a backup: %w", s.path, err)
	}
	if s.manifest, err = parseManifest(text); err != nil {
		return fmt.Errorf("%s: %w", s.path, err)
	}
	s.dir, s.size = true, s.manifest.Bytes
	return nil
}

// readAll reads a small file, which has to have so many bytes.
func readAll(ctx context.Context, p *place.Place, name string, size int64) ([]byte, error) {
	r, err := p.Open(ctx, name, 0)
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(io.LimitReader(r, size+1))
	if err = errors.Join(err, r.Close()); err != nil {
		return nil, err
	}
	if there := max(r.Size(), int64(len(text))); there != size {
		return nil, fmt.Errorf("%s has %d bytes, but the manifest lists %d", p.Path(name), there, size)
	}
	return text, nil
}

// whatElse takes the RDB files of a directory that has no backup, or says what it is, and what to do with it.
func (s *source) whatElse(ctx context.Context) error {
	if found, _ := filepath.Glob(filepath.Join(s.path, "*.manifest")); len(found) > 0 {
		return fmt.Errorf("%s contains append-only files and is not a backup. To load them, start a new "+
			`server with "--appendonly yes" and the parent directory as "--dir"`, s.path)
	}
	if s.lookForFiles(ctx) {
		return nil
	}
	if err := s.mayHaveArchives(ctx); err != nil {
		return err
	}
	return fmt.Errorf("%s is not a backup: it has no %s to show that a Quorate "+
		"backup is complete, and no RDB files from other servers", s.path, manifestName)
}

// visitor is shown a record and how many bytes it has at least.
type visitor func(rec *rdb.Record, size int64) error

// Contents is what was found in a source.
type Contents struct {
	Keys, Expires int64
	ByType        map[string]int64
	Databases     []int // that have keys, in their order
	Libraries     []string
	Captures      []Capture
	Indexes       []catalog.Index
	Unchecked     []string // The files that have no checksum of their own or in a manifest.
}

// read passes on every record of the source, each with its value decoded and checked.
// Only when it returns nil has everything been what the manifest and the checksums say.
func (s *source) read(ctx context.Context, show *progress, visit visitor) (*Contents, error) {
	c := &Contents{ByType: map[string]int64{}}
	if !s.dir {
		keys := newFingerprints()
		if err := s.readFiles(ctx, show, c, func(rec *rdb.Record, size int64) error {
			if rec.Kind == rdb.KeyValue && !s.unique {
				keys.add(rec)
			}
			return visit(rec, size)
		}); err != nil {
			return nil, err
		}
		if !s.unique {
			if err := s.mustBeUnique(ctx, keys, show); err != nil {
				return nil, err
			}
			s.unique = true
		}
	} else {
		for i := range s.manifest.Groups {
			p := &s.manifest.Groups[i]
			if p.File != filepath.Base(p.File) {
				return nil, fmt.Errorf("%s: %w: file %.80q", s.path, errManifest, p.File)
			}
			if err := s.readFile(ctx, p.File, p, show, c, visit); err != nil {
				return nil, err
			}
		}
	}
	if m := s.manifest; m != nil && (m.Keys != c.Keys || m.Expires != c.Expires) {
		return nil, fmt.Errorf("%s: %w: it has %d keys and %d with an expiry, but the manifest lists %d and %d", s.path, errDamaged, c.Keys, c.Expires, m.Keys, m.Expires)
	}
	var omitted []string
	c.Libraries, omitted = fsm.MergeLibraries(c.Libraries)
	warnOfLibraries(show, omitted)
	if err := fsm.CheckFunctions(c.Libraries); err != nil {
		return nil, fmt.Errorf("%s: %w", s.path, err)
	}
	slices.Sort(c.Databases)
	return c, nil
}

// readFile reads one file, which is p's if that isn't nil.
func (s *source) readFile(ctx context.Context, name string, p *Part, show *progress, c *Contents, visit visitor) error {
	path := s.place.Path(name)
	f, err := s.place.Open(ctx, name, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	if p != nil && f.Size() >= 0 && f.Size() != cmp.Or(p.Stored, p.Bytes) {
		return fmt.Errorf("%s: %w: it has %d bytes, but the manifest lists %d", path, errDamaged, f.Size(), cmp.Or(p.Stored, p.Bytes))
	}
	sum := sha256.New()
	in, err := s.open(io.TeeReader(f, io.MultiWriter(sum, counted{show})))
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	d := rdb.NewDecoder(in)
	limits := keyspace.DefaultLimits()
	d.Limits, d.Lenient, d.Newer = cmp.Or(s.limits, &limits), p == nil, true
	d.Skip = true
	var modules rdb.Modules
	for {
		before := d.Offset()
		rec, err := d.Next()
		switch {
		case errors.Is(err, io.EOF):
			if _, err := io.Copy(io.Discard, in); err != nil { // what encrypts and compresses has checksums behind the data
				return fmt.Errorf("%s: %w", path, damage(err))
			}
			if p != nil && sumText(sum) != p.SHA256 {
				return fmt.Errorf("%s does not match the manifest: %w: its SHA-256 differs", path, errDamaged)
			}
			if s.sums != nil {
				if s.sums[path] = cmp.Or(s.sums[path], sumText(sum)); s.sums[path] != sumText(sum) {
					return fmt.Errorf("%s has changed since it was first read: use a copy that no server replaces", path)
				}
			}
			if !s.dir && s.manifest != nil && !d.Summed() { // Redis can be configured to leave it out, and the decoder lets that pass
				return fmt.Errorf("%s: %w: the file has none", path, rdb.ErrChecksum)
			}
			if p == nil && !d.Summed() {
				c.Unchecked = append(c.Unchecked, path)
			}
			if modules != "" && !s.warnedModules {
				s.warnedModules = true
				show.warn("%s (modules: %s)", modules.Warning(), modules)
			}
			return nil
		case errors.Is(err, io.ErrUnexpectedEOF) && !errors.As(err, new(*fs.PathError)):
			return fmt.Errorf("%s: %w: it is truncated: %w", path, errDamaged, err)
		case errors.Is(err, rdb.ErrEmptyKey) && p == nil:
			continue // an old bug of Redis; it ignores such keys as well
		case errors.Is(err, rdb.ErrUnsupported) && s.failsChecksum(ctx, name):
			return fmt.Errorf("%s: %w: %w", path, errDamaged, err)
		case err != nil:
			return fmt.Errorf("%s: %w", path, err)
		case ctx.Err() != nil:
			return ctx.Err()
		}
		modules.Note(&rec)
		if p != nil && s.manifest.Moment != nil && !s.manifest.Moment.bring(p, &rec) {
			continue
		}
		if err := s.record(&rec, p, c); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		size := d.Offset() - before
		if rec.Kind == rdb.KeyValue && rec.Value.Kind() == keyspace.KindString {
			size = max(size, int64(rec.Value.StrLen())) // it may have been compressed
		}
		if err := visit(&rec, size); err != nil {
			return err
		}
	}
}

// failsChecksum reports whether a file has a checksum that does not match. It tells damage from
// data of a later release, which look alike to the decoder.
func (s *source) failsChecksum(ctx context.Context, name string) bool {
	f, err := s.place.Open(ctx, name, 0)
	if err != nil {
		return false
	}
	defer f.Close()
	var sum tally
	in, err := s.open(f)
	if err == nil {
		_, err = io.Copy(&sum, in)
	}
	if err != nil {
		return ctx.Err() == nil && errors.Is(damage(err), errDamaged)
	}
	return !sum.sound() && !slices.Equal(sum.tail, make([]byte, 8))
}

// record counts a record.
func (s *source) record(rec *rdb.Record, p *Part, c *Contents) (err error) {
	switch rec.Kind {
	case rdb.AuxField:
		if p == nil && string(rec.Name) == auxManifest {
			s.manifest, err = parseManifest(rec.Text)
		} else if string(rec.Name) == auxCapture {
			err = c.addCapture(rec.Text)
		} else {
			c.Indexes, err = catalog.CollectIndex(c.Indexes, rec)
		}
	case rdb.FunctionLibrary:
		if !slices.Contains(c.Libraries, string(rec.Text)) {
			c.Libraries = append(c.Libraries, string(rec.Text))
		}
	case rdb.KeyValue, rdb.UnsupportedKey:
		c.Keys++
		if rec.ExpireAt != 0 {
			c.Expires++
		}
		if rec.Kind == rdb.KeyValue {
			c.ByType[rec.Value.TypeName()]++
		}
		if !slices.Contains(c.Databases, rec.DB) {
			c.Databases = append(c.Databases, rec.DB)
		}
	}
	return err
}
