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

// Place is where an archive lies. What breaks there is tried again by the place itself.
type Place interface {
	// Files returns the sizes of the files that are there, by their names.
	Files(ctx context.Context) (map[string]int64, error)
	// Open reads a file. One that isn't there is an fs.ErrNotExist.
	Open(ctx context.Context, name string) (io.ReadCloser, error)
}

// Progress is told how far long work has come. Sizes are those of the archive's files.
type Progress interface {
	Begin(what string, total int64)
	Add(bytes int64)
	Say(format string, args ...any)
}

// Options say how an archive is read.
type Options struct {
	Identities []age.Identity // that open encrypted files
	// Machine is for the machines that entries are applied to. What the archive says of them counts instead of what stands there.
	Machine  fsm.Options
	Progress Progress
}

// Archive is one that is read. It is for one goroutine.
type Archive struct {
	About archive.About

	place   Place
	o       Options
	groups  []*group         // by their numbers
	unsound map[string]error // files that can't be used, and why

	files     map[string]int64              // the listing
	orphans   []string                      // files of which only the label is there
	positions map[uint32][]archive.Position // from all checkpoints, by shard
	reading   *file                         // the log file whose records are being visited
	// aboutErr and checkpointErr say what is wrong with archive.json, or with a checkpoint.
	aboutErr, checkpointErr error
}

// group is what an archive has of a group.
type group struct {
	id    uint32
	bases []*file // by their indexes
	logs  []*file // likewise

	writers [][]*file // the logs of each leader, those of the latest first
}

// file is one of an archive's.
type file struct {
	archive.File
	name string
	size int64
	next *file // the same writer's next log

	header *archive.Header // once it was opened; nil if an earlier release wrote it
	whole  bool            // it was read to its end

	sights []sight // the moments that it has, once it was read to its end
	read   bool
	first  int64 // the first of them; 0: not looked for, -1: there is none
}

// sight is a moment at which everything up to an entry was committed.
type sight struct {
	at    int64 // Unix ms
	index uint64
	term  uint64 // of the leader in whose file it stands
	// first and header are the first entry and the header of that file.
	first  uint64
	header *archive.Header
}

// maxAbout bounds what is read as an archive's first file.
const maxAbout = 1 << 20

// Open looks at what a place has. It returns an fs.ErrNotExist if that is no archive.
func Open(ctx context.Context, p Place, o Options) (*Archive, error) {
	a := &Archive{place: p, o: o, unsound: map[string]error{}, positions: map[uint32][]archive.Position{}}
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
	if err := a.sort(files); err != nil {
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
	if a.unsound[f.name] != nil {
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

// sort finds out which files belong together.
func (a *Archive) sort(files map[string]int64) error {
	groups := map[uint32]*group{}
	for name, size := range files {
		f, ok := archive.ParseName(name)
		if !ok {
			of, isLabel := strings.CutPrefix(name, archive.LabelPrefix)
			_, there := files[of]
			if _, ours := archive.ParseName(of); isLabel && ours && !there {
				a.orphans = append(a.orphans, of)
			}
			continue // another program's, or one that isn't there as a whole yet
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
		g.divide()
	}
	if len(a.groups) == 0 {
		return errors.New("the archive has no data yet")
	}
	return nil
}

// divide finds out which logs are of one leader: a node in a term.
func (g *group) divide() {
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

// Groups returns the groups of which the archive has something.
func (a *Archive) Groups() (all []uint32) {
	for _, g := range a.groups {
		all = append(all, g.id)
	}
	return all
}

// groupOf returns a group of which the archive has something.
func (a *Archive) groupOf(id uint32) (*group, error) {
	for _, g := range a.groups {
		if g.id == id {
			return g, nil
		}
	}
	return nil, fmt.Errorf("the archive has no data of shard %d: it has shards %d", id, a.Groups())
}

// content is what a file has, in clear and still compressed.
type content struct {
	io.Reader
	body   io.ReadCloser
	failed error // why the place couldn't go on
	o      *Options
}

// open opens a file.
func (a *Archive) open(ctx context.Context, f *file) (*content, error) {
	body, err := a.place.Open(ctx, f.name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, a.leaveOut(f, errors.New("it was deleted meanwhile"))
	}
	if err != nil {
		return nil, storageError{fmt.Errorf("%s: %w", f.name, err)}
	}
	c := &content{body: body, o: &a.o}
	c.Reader = watched{c}
	if f.Encrypted {
		c.Reader, err = agekeys.Decrypt(watched{c}, a.o.Identities)
		if needsKey(err) {
			return nil, errors.Join(a.lock(ctx, f, err), body.Close())
		}
		if err != nil {
			return nil, a.ended(ctx, f, c, err)
		}
	}
	buffered := bufio.NewReader(c.Reader)
	c.Reader = buffered
	if f.header, err = archive.ReadHeader(buffered, f.name); err != nil {
		return nil, a.ended(ctx, f, c, err)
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
	a.unsound[f.name] = why
	if f.Key() == "" {
		return errAgain
	}
	// A damaged or misplaced file looks like one for other recipients, so its label must vouch.
	if _, _, err := archive.Verify(ctx, a.place, f.name); errors.Is(err, archive.ErrDamaged) {
		return a.leaveOut(f, err)
	} else if err != nil {
		return errAgain
	}
	for _, g := range a.groups {
		for _, other := range slices.Concat(g.bases, g.logs) {
			if other.Key() == f.Key() && a.unsound[other.name] == nil {
				a.unsound[other.name] = why
			}
		}
	}
	return errAgain
}

// watched is what comes of the place.
type watched struct{ c *content }

func (w watched) Read(b []byte) (int, error) {
	n, err := w.c.body.Read(b)
	w.c.o.Progress.Add(int64(n))
	if err != nil && !errors.Is(err, io.EOF) {
		w.c.failed = err
	}
	return n, err
}

// errAgain is returned when a file turned out to be unsound: what was read of it counts for nothing, and others may have the same.
var errAgain = errors.New("a file of the archive is invalid")

// leaveOut has a file not be used any more.
func (a *Archive) leaveOut(f *file, why error) error {
	a.unsound[f.name] = why
	a.o.Progress.Say("%s: %v: skipping it", f.name, why)
	return errAgain
}

// ended says what an error means with which the reading of a file has ended.
func (a *Archive) ended(ctx context.Context, f *file, c *content, err error) error {
	closed := c.body.Close()
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case c.failed != nil:
		return storageError{fmt.Errorf("%s: %w", f.name, c.failed)}
	case err != nil:
		return a.leaveOut(f, err)
	}
	return closed
}

// retry runs something until all files that it has met are sound.
func retry(do func() error) error {
	for {
		if err := do(); !errors.Is(err, errAgain) {
			return err
		}
	}
}
