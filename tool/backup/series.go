package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/quorate/quorate/tool/backup/place"
)

// A series is a named sequence of backups in one location. Each is an ordinary backup in a
// directory named after the series and the time, such as orders-20261223T140320Z.
//
// Once a backup has been read back and verified, a marker file is written beside its directory. The
// marker's name includes the numbers of keys and bytes: orders-20261223T140320Z.good-2000-1048576.
// One non-recursive listing thus describes all backups, without an index file that concurrent runs
// would have to update.
//
// Names define the order. A new backup always gets a later time, even if the clock has gone back.

const (
	timestampLayout = "20060102T150405Z"
	markWord        = ".good-"
	encryptedWord   = "-encrypted"
	maxSeriesName   = 100 // In bytes. Most locations limit file names to 255.
)

// Saved is a backup of a series, as the listing of its location shows it.
type Saved struct {
	ID     string    `json:"id"` // the name of its directory
	Series string    `json:"series"`
	Time   time.Time `json:"time"`
	// State is Good if the backup has a marker, and Missing if only the marker is left. Without a
	// marker it is Unfinished: still running, interrupted, or rejected by the verification.
	State     SavedState `json:"state"`
	Keys      int64      `json:"keys"`  // From the marker, if there is one.
	Bytes     int64      `json:"bytes"` // Manifest.Bytes, from the marker.
	Encrypted bool       `json:"encrypted"`
	Problem   string     `json:"problem,omitempty"` // why it is Damaged or Unreadable

	mark string // The marker's file name, or "" if there is none.
}

// SavedState tells whether a backup of a series is usable.
type SavedState string

// The states: see Saved.
const (
	Good       SavedState = "good"
	Unfinished SavedState = "unfinished"
	Missing    SavedState = "missing"
	// Damaged is a backup that was good, but whose files are now missing or have the wrong size.
	Damaged SavedState = "damaged"
	// Unreadable is a backup that was good, but whose directory or manifest cannot be read.
	Unreadable SavedState = "unreadable"
)

// CheckSeries returns an error if name is not a valid series name.
func CheckSeries(name string) error {
	_, _, stamped := parseID(name)
	switch {
	case name == "" || len(name) > maxSeriesName:
		return fmt.Errorf("a series name must be 1 to %d bytes long", maxSeriesName)
	case name[0] == '.' || !utf8.ValidString(name) || strings.ContainsFunc(name, func(r rune) bool { return r == '/' || r == '\\' || unicode.IsControl(r) }):
		return fmt.Errorf("invalid series name %.40q: it is used in directory names, so it must "+
			"not contain slashes or control characters, or begin with a dot", name)
	case stamped:
		return fmt.Errorf("%q is the name of a backup, not of a series", name)
	}
	return nil
}

func idOf(series string, at time.Time) string { return series + "-" + at.UTC().Format(timestampLayout) }

// parseID reads the name of a backup's directory.
func parseID(id string) (series string, at time.Time, ok bool) {
	i := len(id) - len(timestampLayout) - 1
	if i < 1 || id[i] != '-' {
		return "", at, false
	}
	at, err := time.Parse(timestampLayout, id[i+1:])
	return id[:i], at, err == nil
}

// markOf returns the file name for the backup's marker.
func (s *Saved) markOf() string {
	name := fmt.Sprintf("%s%s%d-%d", s.ID, markWord, s.Keys, s.Bytes)
	if s.Encrypted {
		name += encryptedWord
	}
	return name
}

// parseMark parses a marker's file name.
func parseMark(name string) (s Saved, ok bool) {
	i := strings.LastIndex(name, markWord)
	if i < 0 {
		return s, false
	}
	facts, sealed := strings.CutSuffix(name[i+len(markWord):], encryptedWord)
	keys, size, _ := strings.Cut(facts, "-")
	k, bad1 := strconv.ParseInt(keys, 10, 64)
	b, bad2 := strconv.ParseInt(size, 10, 64)
	s = Saved{ID: name[:i], Keys: k, Bytes: b, Encrypted: sealed, mark: name}
	s.Series, s.Time, ok = parseID(s.ID)
	return s, ok && bad1 == nil && bad2 == nil
}

// List returns the backups of all series in a location, by series and time. It does not look into
// their directories, so Good only means that a backup was good when written: see TakeInventory.
func List(ctx context.Context, from string, o place.Options) ([]Saved, error) {
	p, err := place.Open(from, o)
	if err != nil {
		return nil, err
	}
	all, err := listSeries(ctx, p)
	return all, errors.Join(err, p.Close())
}

func listSeries(ctx context.Context, p *place.Place) ([]Saved, error) {
	files, err := p.List(ctx)
	if err != nil {
		return nil, err
	}
	return seriesIn(files), nil
}

// seriesIn returns the backups that a location's listing shows, by series and time.
func seriesIn(files []place.File) []Saved {
	found := map[string]*Saved{}
	for _, f := range files {
		if s, ok := parseMark(f.Name); ok && !f.Dir {
			s.State = Missing
			found[s.ID] = &s
		}
	}
	for _, f := range files {
		series, at, ok := parseID(f.Name)
		switch {
		case !ok || !f.Dir:
		case found[f.Name] != nil:
			found[f.Name].State = Good
		default:
			found[f.Name] = &Saved{ID: f.Name, Series: series, Time: at, State: Unfinished}
		}
	}
	all := make([]Saved, 0, len(found))
	for _, s := range found {
		all = append(all, *s)
	}
	slices.SortFunc(all, func(a, b Saved) int { return cmp.Or(cmp.Compare(a.Series, b.Series), a.Time.Compare(b.Time)) })
	return all
}

// ErrSeries is returned for a location that contains a series instead of a single backup.
var ErrSeries = errors.New("contains a series of backups: use --series NAME to select the newest good backup of a series, or one backup by its name")

// mayBeSeries returns ErrSeries if the source contains backups of a series.
func (s *source) mayBeSeries(ctx context.Context) error {
	all, err := listSeries(ctx, s.place)
	if err != nil || len(all) == 0 { // Some locations cannot be listed.
		return nil
	}
	return fmt.Errorf("%s %w, such as %q", s.path, ErrSeries, exampleOf(all).ID)
}

// exampleOf returns the backup to suggest: the newest good one with keys, if there is one. After a
// loss of data, the newest backup may be that of the empty replacement. all must not be empty.
func exampleOf(all []Saved) Saved {
	rank := func(s Saved) int {
		switch {
		case s.State != Good:
			return 0
		case s.Keys == 0:
			return 1
		}
		return 2
	}
	return slices.MaxFunc(all, func(a, b Saved) int { return cmp.Or(cmp.Compare(rank(a), rank(b)), a.Time.Compare(b.Time)) })
}

// newest returns the newest backup of a series that satisfies the predicate, or nil.
func newest(all []Saved, series string, is func(*Saved) bool) (last *Saved) {
	for i := range all {
		if s := &all[i]; s.Series == series && is(s) {
			last = s // Each series is sorted by time.
		}
	}
	return last
}

func isGood(s *Saved) bool { return s.State == Good }

// newestIntact returns the newest good backup of a series whose files are complete, or nil. It
// corrects the states of the newer ones in all.
func newestIntact(ctx context.Context, p *place.Place, all []Saved, series string) *Saved {
	for {
		s := newest(all, series, isGood)
		if s == nil {
			return nil
		}
		if s.inspect(ctx, p); isGood(s) {
			return s
		}
	}
}

// Alternative returns a sentence that names the newest backup of the same series that is older than
// the given one, is marked as good, and still has all its files with their recorded sizes. If there
// is none, the sentence says so. Alternative returns "" if it cannot find out.
func Alternative(ctx context.Context, from, id string, o place.Options) string {
	series, at, ok := parseID(id)
	if !ok {
		return ""
	}
	p, err := place.Open(from, o)
	if err != nil {
		return ""
	}
	defer p.Close() // it is only read
	all, err := listSeries(ctx, p)
	if err != nil {
		return ""
	}
	all = slices.DeleteFunc(all, func(s Saved) bool { return !s.Time.Before(at) })
	return suggest(newestIntact(ctx, p, all, series))
}

// suggest tells the user how to choose an older backup, which may be nil.
func suggest(older *Saved) string {
	if older == nil {
		return "No older good backup of the series was found"
	}
	return fmt.Sprintf("To use the newest good backup before it, pass --series %q", older.ID)
}

// Find returns the path or URL of a backup in a location. name is either a backup's ID, or a
// series, which selects its newest good backup.
func Find(ctx context.Context, from, name string, o place.Options) (string, error) {
	id, err := FindID(ctx, from, name, o)
	if err != nil {
		return "", err
	}
	return place.Join(from, id), nil
}

// FindID is Find, but returns the name of the backup's directory. A damaged newest backup is an
// error, because only the user can decide to accept older data.
func FindID(ctx context.Context, from, name string, o place.Options) (string, error) {
	if _, _, one := parseID(name); one {
		return name, nil
	}
	p, err := place.Open(from, o)
	if err != nil {
		return "", err
	}
	defer p.Close() // it is only read
	all, err := listSeries(ctx, p)
	if err != nil {
		return "", err
	}
	good := newestIntact(ctx, p, all, name)
	if err := ctx.Err(); err != nil {
		return "", err
	}
	if bad := newest(all, name, func(s *Saved) bool { return s.Problem != "" }); bad != nil {
		if bad.State == Unreadable {
			return "", fmt.Errorf("cannot read the newest backup, %q: %s. %s", bad.ID, bad.Problem, suggest(good))
		}
		return "", fmt.Errorf("%w. %s", &damagedError{p.Path(bad.ID), bad.Problem}, suggest(good))
	}
	if good != nil {
		if last := newest(all, name, func(s *Saved) bool { return s.State != Unfinished }); last != good && o.Say != nil {
			o.Say("warning: the newest backup, %q, has been deleted: using the older %q", last.ID, good.ID)
		}
		return good.ID, nil
	}
	var others []string
	for _, s := range all {
		if isGood(&s) && !slices.Contains(others, strconv.Quote(s.Series)) {
			others = append(others, strconv.Quote(s.Series))
		}
	}
	text := "no good backup at all"
	if len(others) > 0 {
		text = "good backups of " + strings.Join(others[:min(len(others), 10)], ", ")
	}
	return "", fmt.Errorf("%s has no good backup of the series %.100q; it has %s: %w", place.Shown(from), name, text, fs.ErrNotExist)
}
