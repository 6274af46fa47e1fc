package moment

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"filippo.io/age"

	"github.com/quorate/quorate/agekeys"
	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/fsm"
)

// This file opens a log archive for a point-in-time restore. Each shard has bases (snapshots) and
// log files. Labels hold their checksums, and checkpoints record how far the logs reach. An
// unreadable file is excluded and the operation restarts, because others may have the same entries.

// Place is the backup location that stores an archive. It retries transient failures itself.
type Place interface {
	// Files returns the size of each file, by name.
	Files(ctx context.Context) (map[string]int64, error)
	// Open opens a file. It returns fs.ErrNotExist if the file is missing.
	Open(ctx context.Context, name string) (io.ReadCloser, error)
}

// Progress receives progress reports and warnings. Sizes count the bytes of files as stored.
type Progress interface {
	Begin(what string, total int64)
	Add(bytes int64)
	Say(format string, args ...any)
}

// Options configure how an archive is read.
type Options struct {
	Identities []age.Identity // private keys for encrypted files
	// Machine configures the state machines for replay. Replay overrides Databases, Cluster, Shard
	// and Skip.
	Machine  fsm.Options
	Progress Progress
}

// Archive is a log archive that is open for reading. It is not safe for concurrent use.
type Archive struct {
	About archive.About

	place    Place
	o        Options
	groups   []*group         // sorted by ID
	excluded map[string]error // files that can't be used, and why

	files     map[string]int64              // the listing
	orphans   []string                      // files of which only the label is there
	positions map[uint32][]archive.Position // from all checkpoints, by shard
	reading   *file                         // the log file whose records are being visited
	// aboutErr and checkpointErr say what is wrong with archive.json, or with a checkpoint.
	aboutErr, checkpointErr error
}

// group holds the files of one shard.
type group struct {
	id    uint32
	bases []*file // sorted by index, then term
	logs  []*file // likewise

	writers [][]*file // the log files of each leader, newest leader first
}

// file is a base or log file, with cached results of reading it.
type file struct {
	archive.File
	name string
	size int64
	next *file // the same writer's next log

	header *archive.Header // once it was opened; nil if an earlier release wrote it
	whole  bool            // it was read to its end

	points []restorePoint // complete only if read is set
	terms  []termRun      // likewise
	read   bool
	first  int64 // time of the first restore point; 0: not read yet, -1: none
}

// A restorePoint states that a shard's entries up to index were committed at a time.
type restorePoint struct {
	at    int64 // Unix ms
	index uint64
	term  uint64 // term of the log file that contains it
	// first and header are the first entry and the header of that file.
	first  uint64
	header *archive.Header
}

// maxAbout is the size limit of archive.json, in bytes.
const maxAbout = 1 << 20

// Open lists an archive and reads its metadata. The error wraps fs.ErrNotExist if the location
// contains no archive.
func Open(ctx context.Context, p Place, o Options) (*Archive, error) {
	a := &Archive{place: p, o: o, excluded: map[string]error{}, positions: map[uint32][]archive.Position{}}
	if o.Progress != nil {
		o.Progress.Begin("search", 0) // Labels the reads that precede the first shard.
	}
	if a.aboutErr = a.readAbout(ctx); a.aboutErr != nil && !archive.IsLost(a.aboutErr) {
		return nil, a.aboutErr
	}
	files, err := p.Files(ctx)
	if err != nil {
		return nil, err
	}
	outdated, err := a.readCheckpoints(ctx, files)
	if outdated {
		files, err = p.Files(ctx)
	}
	if err != nil {
		return nil, err
	}
	a.files = files
	if err := a.groupFiles(files); err != nil {
		return nil, cmp.Or(a.aboutErr, err)
	}
	if a.aboutErr != nil && !a.recoverAbout(ctx) {
		return nil, a.aboutErr
	}
	return a, nil
}

// readAbout reads archive.json.
func (a *Archive) readAbout(ctx context.Context) error {
	r, err := a.place.Open(ctx, archive.AboutName)
	if err != nil {
		return fmt.Errorf("%s: %w", archive.AboutName, err)
	}
	text, err := io.ReadAll(io.LimitReader(r, maxAbout))
	if err = errors.Join(err, r.Close()); err != nil {
		return fmt.Errorf("%s: %w", archive.AboutName, err)
	}
	if err := json.Unmarshal(text, &a.About); err != nil {
		return fmt.Errorf("%s: %w: %w", archive.AboutName, archive.ErrDamaged, err)
	}
	if a.About.Format > archive.Format {
		return fmt.Errorf("the archive has format %d, but this release reads "+
			"format %d: use the newer release that wrote it", a.About.Format, archive.Format)
	}
	return nil
}

// recoverAbout takes the content of archive.json from a label or a header, and reports success.
func (a *Archive) recoverAbout(ctx context.Context) bool {
	for _, g := range a.groups {
		for _, f := range slices.Backward(slices.Concat(g.logs, g.bases)) {
			if l, err := archive.ReadLabel(ctx, a.place, f.name); err == nil {
				a.About = l.About
				return true
			}
			if a.readable(ctx, f) == nil && f.header != nil {
				return true
			}
		}
	}
	return false
}

// readable opens a file and reads only its header. It returns errAgain if the file is unusable.
func (a *Archive) readable(ctx context.Context, f *file) error {
	if a.excluded[f.name] != nil {
		return errAgain
	}
	if f.header != nil || f.whole {
		return nil
	}
	c, err := a.open(ctx, f)
	if err != nil {
		return err
	}
	return c.body.Close()
}

// groupFiles builds a.groups and a.orphans from the listing.
func (a *Archive) groupFiles(files map[string]int64) error {
	groups := map[uint32]*group{}
	for name, size := range files {
		f, ok := archive.ParseName(name)
		if !ok {
			of, isLabel := strings.CutPrefix(name, archive.LabelPrefix)
			_, there := files[of]
			if _, ours := archive.ParseName(of); isLabel && ours && !there {
				a.orphans = append(a.orphans, of)
			}
			continue // metadata, an unfinished upload or an unrelated file
		}
		g := groups[f.Group]
		if g == nil {
			g = &group{id: f.Group}
			groups[f.Group] = g
		}
		of := &g.logs
		if f.Kind == archive.Base {
			of = &g.bases
		}
		*of = append(*of, &file{File: f, name: name, size: size})
	}
	slices.Sort(a.orphans)
	for _, id := range slices.Sorted(maps.Keys(groups)) {
		g := groups[id]
		a.groups = append(a.groups, g)
		byIndex := func(a, b *file) int {
			return cmp.Or(cmp.Compare(a.Index, b.Index), cmp.Compare(a.Term, b.Term), cmp.Compare(a.name, b.name))
		}
		slices.SortFunc(g.bases, byIndex)
		slices.SortFunc(g.logs, byIndex)
		g.groupByWriter()
	}
	if len(a.groups) == 0 {
		return errors.New("the archive has no data yet")
	}
	return nil
}

// groupByWriter groups the log files by the leader (node and term) that wrote them.
func (g *group) groupByWriter() {
	type leader struct {
		term uint64
		node string
	}
	of := map[leader][]*file{}
	for _, f := range g.logs {
		by := leader{f.Term, f.Node}
		if n := len(of[by]); n > 0 {
			of[by][n-1].next = f
		}
		of[by] = append(of[by], f)
	}
	g.writers = slices.Collect(maps.Values(of))
	slices.SortFunc(g.writers, func(a, b []*file) int {
		return cmp.Or(cmp.Compare(b[0].Term, a[0].Term), cmp.Compare(b[len(b)-1].Index, a[len(a)-1].Index), cmp.Compare(b[0].Node, a[0].Node))
	})
}

// Groups returns the IDs of the shards that have files in the archive, in ascending order.
func (a *Archive) Groups() (all []uint32) {
	for _, g := range a.groups {
		all = append(all, g.id)
	}
	return all
}

// groupOf returns a shard's files, or an error if it has none.
func (a *Archive) groupOf(id uint32) (*group, error) {
	for _, g := range a.groups {
		if g.id == id {
			return g, nil
		}
	}
	return nil, fmt.Errorf("the archive has no data of shard %d: it has shards %d", id, a.Groups())
}

// content reads an open file, decrypted but still compressed.
type content struct {
	io.Reader
	body   io.ReadCloser
	failed error // a read error of the storage, as opposed to damaged content
	o      *Options
}

// open opens and decrypts a file, and consumes its header. It returns errAgain if it has excluded
// the file.
func (a *Archive) open(ctx context.Context, f *file) (*content, error) {
	body, err := a.place.Open(ctx, f.name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, a.exclude(f, errors.New("it was deleted meanwhile"))
	}
	if err != nil {
		return nil, storageError{fmt.Errorf("%s: %w", f.name, err)}
	}
	c := &content{body: body, o: &a.o}
	c.Reader = trackedReader{c}
	if f.Encrypted {
		c.Reader, err = agekeys.Decrypt(trackedReader{c}, a.o.Identities)
		if needsKey(err) {
			return nil, errors.Join(a.lock(ctx, f, err), body.Close())
		}
		if err != nil {
			return nil, a.finishRead(ctx, f, c, err)
		}
	}
	buffered := bufio.NewReader(c.Reader)
	c.Reader = buffered
	if f.header, err = archive.ReadHeader(buffered, f.name); err != nil {
		return nil, a.finishRead(ctx, f, c, err)
	}
	if f.header != nil { // unlike archive.json, it has a checksum
		a.About.Cluster, a.About.Databases = f.header.About.Cluster, max(a.About.Databases, f.header.About.Databases)
	}
	return c, nil
}

// needsKey reports whether an error means that a file is encrypted for other identities.
func needsKey(err error) bool {
	return errors.Is(err, agekeys.ErrNoIdentity) || errors.Is(err, agekeys.ErrWrongIdentity)
}

// lock excludes a file that the identities do not open, and all others for the same recipients.
// They limit how far back a restore can go, but are no damage.
func (a *Archive) lock(ctx context.Context, f *file, why error) error {
	if f.Key() == "" && len(a.positions) == 0 { // an archive of an earlier release has one key
		return fmt.Errorf("%s: %w", f.name, why)
	}
	a.excluded[f.name] = why
	if f.Key() == "" {
		return errAgain
	}
	// A damaged or misplaced file looks like one for other recipients, so its label must vouch.
	if _, _, err := archive.Verify(ctx, a.place, f.name); errors.Is(err, archive.ErrDamaged) {
		return a.exclude(f, err)
	} else if err != nil {
		return errAgain
	}
	for _, g := range a.groups {
		for _, other := range slices.Concat(g.bases, g.logs) {
			if other.Key() == f.Key() && a.excluded[other.name] == nil {
				a.excluded[other.name] = why
			}
		}
	}
	return errAgain
}

// trackedReader reads a file as stored, reports progress and records storage errors.
type trackedReader struct{ c *content }

func (w trackedReader) Read(b []byte) (int, error) {
	n, err := w.c.body.Read(b)
	w.c.o.Progress.Add(int64(n))
	if err != nil && !errors.Is(err, io.EOF) {
		w.c.failed = err
	}
	return n, err
}

// errAgain means that the operation must discard its results and restart, usually because a file
// has just been excluded. Other files may contain the same entries.
var errAgain = errors.New("a file of the archive is invalid")

// exclude marks a file as unusable, warns the user and returns errAgain.
func (a *Archive) exclude(f *file, why error) error {
	a.excluded[f.name] = why
	a.o.Progress.Say("%s: %v: skipping it", f.name, why)
	return errAgain
}

// finishRead closes a file and classifies the error that ended the read, if any. Cancellation and
// storage failures are returned. Any other error counts as damage, and excludes the file.
func (a *Archive) finishRead(ctx context.Context, f *file, c *content, err error) error {
	closed := c.body.Close()
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case c.failed != nil:
		return storageError{fmt.Errorf("%s: %w", f.name, c.failed)}
	case err != nil:
		return a.exclude(f, err)
	}
	return closed
}

// retry calls do until it returns something other than errAgain.
func retry(do func() error) error {
	for {
		if err := do(); !errors.Is(err, errAgain) {
			return err
		}
	}
}
