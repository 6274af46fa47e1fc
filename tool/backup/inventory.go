package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/tool/backup/place"
)

// An inventory tells the user which backups and log archives a location (a directory or URL) holds,
// and which backups are damaged. It compares each backup's directory listing with its manifest,
// which names the backup's files and their sizes. That takes two requests per backup and finds
// deleted and truncated files. Reading the files would also find changed bytes, but would download
// the whole location for every listing: VerifyOptions.FilesOnly does that for one backup.

// parallelListings is the number of directories that are examined at the same time.
const parallelListings = 8

// Inventory is the content of a backup location. Its slices are never nil.
type Inventory struct {
	Backups  []Saved        `json:"backups"`  // sorted by series and time
	Archives []SavedArchive `json:"archives"` // sorted by ID
}

// SavedArchive is a log archive in a subdirectory of a backup location. It has not been verified.
type SavedArchive struct {
	ID        string    `json:"id"`        // the name of its directory
	Encrypted bool      `json:"encrypted"` // the newest file of at least one shard is encrypted
	Changed   time.Time `json:"changed"`   // of its newest file; zero if the location reports no times
}

// ErrArchives is returned for a location that is no backup but has log archives in subdirectories.
var ErrArchives = errors.New("is not a backup, but contains log archives")

// TakeInventory lists the backups and log archives in a location. A backup is Good only if all its
// files are present and have the recorded sizes.
func TakeInventory(ctx context.Context, from string, timeout time.Duration, progress io.Writer) (*Inventory, error) {
	show := newProgress(progress)
	p, err := place.Open(from, place.Options{Timeout: timeout, Say: show.say})
	if err != nil {
		return nil, err
	}
	defer p.Close() // it is only read
	files, err := p.List(ctx)
	if err != nil {
		return nil, err
	}
	all := seriesIn(files)
	inParallel(ctx, len(all), "backups", show, func(i int) { all[i].inspect(ctx, p) })
	return &Inventory{Backups: all, Archives: archivesIn(ctx, p, files, show)}, ctx.Err()
}

// inParallel calls do for 0 to n-1 until ctx ends, and reports progress about once a second.
func inParallel(ctx context.Context, n int, what string, show *progress, do func(i int)) {
	var next, done, reported atomic.Int64
	var wg sync.WaitGroup
	began := time.Now()
	for range min(n, parallelListings) {
		// Ends when no work is left or ctx ends; waited for below.
		wg.Go(func() {
			for i := int(next.Add(1)) - 1; i < n && ctx.Err() == nil; i = int(next.Add(1)) - 1 {
				do(i)
				count, second := done.Add(1), int64(time.Since(began)/time.Second)
				if last := reported.Load(); second > last && reported.CompareAndSwap(last, second) {
					show.say("checked %d of %d %s", count, n, what)
				}
			}
		})
	}
	wg.Wait()
}

// inspect checks the files of a backup that is marked as good, and corrects its state.
func (s *Saved) inspect(ctx context.Context, p *place.Place) {
	if s.State != Good {
		return
	}
	problems, err := compareListing(ctx, p.Sub(s.ID))
	switch {
	case err != nil:
		s.State, s.Problem = Unreadable, err.Error()
	case len(problems) > 0:
		s.State, s.Problem = Damaged, summarize(problems)
		if _, err := p.Size(ctx, s.mark); errors.Is(err, fs.ErrNotExist) {
			s.State, s.Problem = Unfinished, "" // another run is deleting it, beginning with the mark
		}
	}
}

// compareListing returns the differences between a backup's directory and its manifest. An error
// means that they could not be compared.
func compareListing(ctx context.Context, dir *place.Place) (problems []string, err error) {
	files, err := dir.List(ctx)
	if err != nil {
		return nil, err
	}
	sizes := map[string]int64{}
	for _, f := range files {
		if !f.Dir {
			sizes[f.Name] = f.Size
		}
	}
	s := &source{place: dir, path: dir.Path("")}
	switch err := s.readManifest(ctx); {
	case errors.Is(err, fs.ErrNotExist):
		return []string{manifestName + " is missing"}, nil
	case errors.Is(err, errManifest):
		return []string{manifestName + " is corrupt"}, nil
	case err != nil:
		return nil, err
	}
	for _, f := range s.manifest.files() {
		if size, found := sizes[f.name]; !found {
			problems = append(problems, fmt.Sprintf("%.120q is missing", f.name))
		} else if size != f.size {
			problems = append(problems, fmt.Sprintf("%.120q has %d bytes instead of %d", f.name, size, f.size))
		}
	}
	return problems, nil
}

// summarize returns the first few problems in one line.
func summarize(problems []string) string {
	text := strings.Join(problems[:min(len(problems), examples)], "; ")
	if more := len(problems) - examples; more > 0 {
		text += fmt.Sprintf("; and %d more", more)
	}
	return text
}

// archivesIn returns the log archives among the directories of a listing. A directory that cannot
// be listed only causes a warning: it may belong to someone else, like lost+found.
func archivesIn(ctx context.Context, p *place.Place, files []place.File, show *progress) []SavedArchive {
	var names []string
	for _, f := range files {
		if _, _, isBackup := parseID(f.Name); f.Dir && !isBackup {
			names = append(names, f.Name)
		}
	}
	slices.Sort(names)
	found := make([]SavedArchive, len(names))
	inParallel(ctx, len(names), "other directories", show, func(i int) {
		inside, err := p.Sub(names[i]).List(ctx)
		if err != nil {
			show.warn("cannot check whether %q is a log archive: %v", names[i], err)
			return
		}
		found[i] = describeArchive(names[i], inside)
	})
	return slices.DeleteFunc(found, func(a SavedArchive) bool { return a.ID == "" })
}

// describeArchive returns the zero value if none of the files belongs to a log archive. Only each
// shard's newest file decides Encrypted, because encryption can be turned on and off.
func describeArchive(id string, files []place.File) (a SavedArchive) {
	type dated struct {
		archive.File
		changed time.Time
	}
	last := map[uint32]dated{} // by shard
	for _, f := range files {
		parsed, ok := archive.ParseName(f.Name)
		if f.Dir || !ok && f.Name != archive.AboutName {
			continue
		}
		a.ID = id
		was, seen := last[parsed.Group]
		if ok && (!seen || cmp.Or(cmp.Compare(parsed.Term, was.Term), cmp.Compare(parsed.Index, was.Index), f.Changed.Compare(was.changed)) > 0) {
			last[parsed.Group] = dated{parsed, f.Changed}
		}
		if f.Changed.After(a.Changed) {
			a.Changed = f.Changed.UTC().Truncate(time.Second)
		}
	}
	for _, f := range last {
		a.Encrypted = a.Encrypted || f.Encrypted
	}
	return a
}

// mayHaveArchives returns ErrArchives if the source has log archives in subdirectories.
func (s *source) mayHaveArchives(ctx context.Context) error {
	files, _ := s.place.List(ctx) // not every location can be listed
	all := archivesIn(ctx, s.place, files, newProgress(io.Discard))
	if len(all) == 0 {
		return nil
	}
	return fmt.Errorf("%s %w, such as %q: add an archive's name to the path (quorate verify lists them)", s.path, ErrArchives, all[0].ID)
}
