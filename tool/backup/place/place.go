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

// store is the backend for one kind of location. A name is "file", "dir/file", or "" if the
// location itself is a file. Failed calls must be safe to retry, and errors must not contain
// secrets.
type store interface {
	// begin starts an upload. The file is not visible under its name until it is complete.
	begin(name string) (upload, error)
	// open reads a file from offset at, and returns its total size, or -1 if unknown.
	open(ctx context.Context, name string, at int64) (io.ReadCloser, int64, error)
	// list returns the entries of the location or of a subdirectory. A missing directory is empty.
	list(ctx context.Context, dir string) ([]File, error)
	// remove deletes a file or an empty directory. A missing one is not an error.
	remove(ctx context.Context, name string) error
	// close closes the connections.
	close() error
}

// upload is a file that is being written.
type upload interface {
	put(ctx context.Context, p piece) error
	// finish commits the file, unless the last put has done so. It replaces any file of that name.
	finish(ctx context.Context, size int64) error
	// abort discards the uploaded data.
	abort(ctx context.Context) error
}

// piece is one part of an upload. Pieces are sent in order, and each may be retried.
type piece struct {
	number int // from 0
	at     int64
	bytes  []byte
	last   bool
}

// ErrDirectory is returned when a directory on an SFTP server is opened as a file.
var ErrDirectory = errors.New("it is a directory")

// File is an entry in the listing of a location.
type File struct {
	Name    string
	Size    int64
	Dir     bool
	Changed time.Time // Modification time by the location's clock; zero if unknown.
}

// Options configure access to a location.
type Options struct {
	Timeout  time.Duration                    // Idle timeout; 0 means two minutes.
	Patience time.Duration                    // Time limit for retries; 0 means ten minutes.
	Say      func(format string, args ...any) // Reports retries and warnings; may be nil.
	// Pin keeps local files open until Close, so that replacing or deleting them does not affect reads.
	Pin bool
}

// Place is a backup location: a local or remote directory or file. It is safe for concurrent use.
type Place struct {
	store   store
	shown   string
	local   bool
	o       Options
	reached atomic.Bool // The location has replied, so network errors are worth retrying.
}

// kinds maps URL schemes to their backends.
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

// Forms returns the syntax of each supported kind of URL, for help and error messages.
func Forms() (all []string) {
	for _, k := range kinds {
		all = append(all, k.form)
	}
	return all
}

// PasswordVariable is the environment variable with the password for SFTP, FTP and HTTP.
const PasswordVariable = "QUORATE_PLACE_PASSWORD"

// IsURL reports whether text is a URL rather than a path. Even "s3://backups/monday" is a path if a
// directory named "s3:" exists.
func IsURL(text string) bool {
	scheme, _, found := strings.Cut(text, "://")
	isLetter := func(r rune) bool { return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' }
	if !found || scheme == "" || !isLetter(rune(scheme[0])) || strings.ContainsFunc(scheme, func(r rune) bool {
		return !isLetter(r) && (r < '0' || r > '9') && !strings.ContainsRune("+-.", r)
	}) {
		return false
	}
	if first, _, _ := strings.Cut(filepath.Clean(text), "/"); first != scheme+":" {
		return false // For compatibility, "s3://../monday" is the path "monday".
	}
	_, err := os.Lstat(scheme + ":")
	return errors.Is(err, fs.ErrNotExist)
}

// Open returns the location for a path or URL. It does not check that the location is reachable.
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

// parse parses a URL. Its errors never include text that could be a password.
//
// In ftp://ann:123/abc@vault, it reads ann as the host and 123 as the port, as the standard
// requires. Shown and Secret therefore do not recognize such an unescaped password.
func parse(text string) (*url.URL, error) {
	scheme, rest, _ := strings.Cut(text, "://")
	host, path := rest, ""
	if i := strings.IndexAny(rest, "/?"); i >= 0 {
		host, path = rest[:i], rest[i:]
	}
	var user *url.Userinfo
	// Split off the credentials, because net/url rejects characters that users rarely escape.
	if at := strings.LastIndexByte(host, '@'); at >= 0 {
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
	// Buckets have no port. What looks like one is the start of a secret with an unescaped slash.
	if err != nil || u.Host == "" || u.Port() != "" && user == nil && slices.Contains([]string{"s3", "az", "gs", "swift"}, u.Scheme) {
		return nil, fmt.Errorf("invalid URL: expected %s://HOST/PATH; in the user, password and "+
			"path, write %%2F for /, %%3F for ?, %%23 for # and %%25 for %%", scheme)
	}
	if u.Fragment != "" {
		return nil, errors.New("the URL contains a #: write it as %23")
	}
	u.User = user
	return u, nil
}

// shown formats a URL for display, without the user, password and query, which may be secret.
func shown(u *url.URL) string {
	return (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path}).Redacted()
}

// Shown returns a path or URL with its credentials removed, for display.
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

// Secret reports whether text may contain a secret, such as a password or a token in the query.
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

// Path returns a file's full path or URL for display. The name "" means the location itself.
func (p *Place) Path(name string) string {
	if name == "" {
		return p.shown
	}
	if p.local {
		return filepath.Join(p.shown, name)
	}
	return strings.TrimSuffix(p.shown, "/") + "/" + name
}

// List returns the entries of the location. A missing directory is empty.
func (p *Place) List(ctx context.Context) (files []File, err error) {
	err = p.withRetries(ctx, "list", "", func() (err error) {
		files, err = p.store.list(ctx, "")
		return err
	})
	return files, err
}

// Remove deletes a file or an empty directory. A missing one is not an error.
func (p *Place) Remove(ctx context.Context, name string) error {
	return p.withRetries(ctx, "delete", name, func() error { return p.store.remove(ctx, name) })
}

// Size returns a file's size, or -1 if unknown. The error for a missing file is fs.ErrNotExist.
func (p *Place) Size(ctx context.Context, name string) (int64, error) {
	r, err := p.Open(ctx, name, 0)
	if err != nil {
		return 0, err
	}
	return r.Size(), r.Close()
}

// Close closes the connections to the location.
func (p *Place) Close() error { return p.store.close() }
