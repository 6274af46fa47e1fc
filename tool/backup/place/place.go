package place

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// store is what each kind of place can do. A name is that of a file in the place, or in a directory of it as in "dir/file", or "" for the place
// itself as a file. What has failed may be
// asked for again. Errors have no secrets in them.
type store interface {
	// begin begins a file. Nobody sees it under its name before its last piece is there.
	begin(name string) (upload, error)
	// open reads a file from an offset on, and returns how large all of it is.
	open(ctx context.Context, name string, at int64) (io.ReadCloser, int64, error)
	// list returns what is in the place, or in a directory of it; nothing if that isn't there.
	list(ctx context.Context, dir string) ([]File, error)
	// remove deletes a file, or a directory in which nothing is. One that isn't there is no error.
	remove(ctx context.Context, name string) error
	// close ends connections.
	close() error
}

// upload is a file that is being written.
type upload interface {
	put(ctx context.Context, p piece) error
	// finish has the file appear with its size, instead of one that has its name, unless the last piece has done so.
	finish(ctx context.Context, size int64) error
	// abort leaves nothing of it.
	abort(ctx context.Context) error
}

// piece is a part of a file. They come one after the other, and each again until it is there.
type piece struct {
	number int // from 0
	at     int64
	bytes  []byte
	last   bool
}

// ErrDirectory is returned when a directory on an SFTP server is opened as a file.
var ErrDirectory = errors.New("it is a directory")

// File is a file in a place, or a directory.
type File struct {
	Name    string
	Size    int64
	Dir     bool
	Changed time.Time // when it was written, by the place's clock; zero: it doesn't say
}

// Options say how a place is dealt with.
type Options struct {
	Timeout  time.Duration                    // for which nothing may move on a connection; 0: two minutes
	Patience time.Duration                    // for which what fails is tried again; 0: ten minutes
	Say      func(format string, args ...any) // is told that something is tried again; nil: nobody
	// Pin keeps local files open until Close, so that replacing or deleting them does not affect reads.
	Pin bool
}

// Place is a directory, or a file, here or elsewhere. Safe for concurrent use.
type Place struct {
	store store
	shown string
	local bool
	o     Options
	met   atomic.Bool // something has succeeded
}

// kinds are those of URLs.
var kinds = []struct {
	schemes []string
	form    string
	open    func(u *url.URL, o Options) (store, error)
}{
	{[]string{"s3"}, "s3://BUCKET/PATH", openS3},
	{[]string{"gs"}, "gs://BUCKET/PATH", openGCS},
	{[]string{"az"}, "az://CONTAINER/PATH", openAzure},
	{[]string{"sftp"}, "sftp://USER@HOST/PATH", openSFTP},
	{[]string{"swift"}, "swift://CONTAINER/PATH", openSwift},
	{[]string{"ftp", "ftps", "ftpes"}, "ftpes://USER@HOST/PATH", openFTP},
	{[]string{"http", "https"}, "https://HOST/PATH (read-only)", openHTTP},
}

// Forms returns the URLs that there are.
func Forms() (all []string) {
	for _, k := range kinds {
		all = append(all, k.form)
	}
	return all
}

// PasswordVariable is the variable of the environment with the password for places that want one.
const PasswordVariable = "QUORATE_PLACE_PASSWORD"

// IsURL reports whether a text names a place by a URL. Else it is a path, even one such as "s3://backups/monday", if there is a directory "s3:".
func IsURL(text string) bool {
	scheme, _, found := strings.Cut(text, "://")
	isLetter := func(r rune) bool { return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' }
	if !found || scheme == "" || !isLetter(rune(scheme[0])) || strings.ContainsFunc(scheme, func(r rune) bool {
		return !isLetter(r) && (r < '0' || r > '9') && !strings.ContainsRune("+-.", r)
	}) {
		return false
	}
	if first, _, _ := strings.Cut(filepath.Clean(text), "/"); first != scheme+":" {
		return false // such as "s3://../monday", which has been the path "monday"
	}
	_, err := os.Lstat(scheme + ":")
	return errors.Is(err, fs.ErrNotExist)
}

// Open returns the place that a path or a URL names. That it can be reached shows when it is used.
func Open(text string, o Options) (*Place, error) {
	if o.Timeout <= 0 {
		o.Timeout = 2 * time.Minute
	}
	if o.Patience <= 0 {
		o.Patience = 10 * time.Minute
	}
	if o.Say == nil {
		o.Say = func(string, ...any) {}
	}
	if !IsURL(text) {
		return &Place{store: &directory{path: text, pin: o.Pin, pinned: map[string]*os.File{}}, shown: text, local: true, o: o}, nil
	}
	u, err := parse(text)
	if err != nil {
		return nil, err
	}
	for _, k := range kinds {
		if slices.Contains(k.schemes, u.Scheme) {
			s, err := k.open(u, o)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", shown(u), err)
			}
			return &Place{store: s, shown: shown(u), o: o}, nil
		}
	}
	return nil, fmt.Errorf("unsupported backup location %s://: expected a path, %s", u.Scheme, strings.Join(Forms(), ", "))
}

// parse reads a URL. Its errors have nothing of what may be a password.
func parse(text string) (*url.URL, error) {
	scheme, rest, _ := strings.Cut(text, "://")
	host, path := rest, ""
	if i := strings.IndexAny(rest, "/?"); i >= 0 {
		host, path = rest[:i], rest[i:]
	}
	var user *url.Userinfo
	if at := strings.LastIndexByte(host, '@'); at >= 0 { // the library wants more characters encoded than people do
		name, password, both := strings.Cut(host[:at], ":")
		name, err := url.PathUnescape(name)
		password, bad := url.PathUnescape(password)
		if err != nil || bad != nil {
			return nil, errors.New("the URL's user or password contains a % that is not followed by two hexadecimal digits: write it as %25")
		}
		if user = url.User(name); both {
			user = url.UserPassword(name, password)
		}
		host = host[at+1:]
	}
	u, err := url.Parse(strings.ToLower(scheme) + "://" + host + path)
	if err != nil || u.Host == "" || u.Port() != "" && user == nil && slices.Contains([]string{"s3", "az", "gs", "swift"}, u.Scheme) { // a bucket has no port: that is half of a key
		return nil, fmt.Errorf("invalid URL: expected %s://HOST/PATH; in the user, password and "+
			"path, write %%2F for /, %%3F for ?, %%23 for # and %%25 for %%", scheme)
	}
	if u.Fragment != "" {
		return nil, errors.New("the URL contains a #: write it as %23")
	}
	u.User = user
	return u, nil
}

// shown returns a URL for people: without user, password and what is behind the question mark, which may be a key to it.
func shown(u *url.URL) string {
	return (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path}).Redacted()
}

// Shown returns a path or a URL as it may be printed.
func Shown(text string) string {
	if !IsURL(text) {
		return text
	}
	if u, err := parse(text); err == nil {
		return shown(u)
	}
	scheme, _, _ := strings.Cut(text, "://")
	return scheme + "://..."
}

// Secret reports whether a text may have a secret: a password, or a key in its query.
func Secret(text string) bool {
	if !IsURL(text) {
		return false
	}
	u, err := parse(text)
	if err != nil {
		return true
	}
	_, password := u.User.Password()
	return password || slices.Contains([]string{"http", "https"}, u.Scheme) && (u.User != nil || u.RawQuery != "")
}

// Path returns the name of a file with that of its place, for people. "" is the place itself.
func (p *Place) Path(name string) string {
	if name == "" {
		return p.shown
	}
	if p.local {
		return filepath.Join(p.shown, name)
	}
	return strings.TrimSuffix(p.shown, "/") + "/" + name
}

// List returns what is in the place, nothing if it isn't there.
func (p *Place) List(ctx context.Context) (files []File, err error) {
	err = p.again(ctx, "list", "", func() (err error) {
		files, err = p.store.list(ctx, "")
		return err
	})
	return files, err
}

// Remove deletes a file. One that isn't there is no error.
func (p *Place) Remove(ctx context.Context, name string) error {
	return p.again(ctx, "delete", name, func() error { return p.store.remove(ctx, name) })
}

// Size returns how large a file is, and an fs.ErrNotExist if there is none.
func (p *Place) Size(ctx context.Context, name string) (int64, error) {
	r, err := p.Open(ctx, name, 0)
	if err != nil {
		return 0, err
	}
	return r.Size(), r.Close()
}

// Close ends connections.
func (p *Place) Close() error { return p.store.close() }
