package place

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path"
	"strconv"
	"strings"

	"github.com/ncw/swift/v2"
)

// swiftContainer is the store for a path in an OpenStack Swift container. The library handles
// authentication and listings, and this file implements uploads.
type swiftContainer struct {
	c               *swift.Connection
	container, path string
	say             func(format string, args ...any)
}

func openSwift(u *url.URL, o Options) (store, error) {
	query := u.Query()
	if err := checkQuery(query, "auth_url=URL, project=NAME, domain=NAME and region=NAME", "auth_url", "project", "domain", "region"); err != nil {
		return nil, err
	}
	t, err := transport(o.Timeout, os.Getenv("OS_CACERT"))
	if err != nil {
		return nil, err
	}
	c := &swift.Connection{AuthUrl: query.Get("auth_url"), Tenant: query.Get("project"), Domain: query.Get("domain"), Region: query.Get("region"),
		// One retry, for expired tokens.
		Transport: t, Timeout: o.Timeout, ConnectTimeout: o.Timeout, Retries: 1}
	c.UserName = u.User.Username()
	c.ApiKey, _ = u.User.Password()
	if err := c.ApplyEnvironment(); err != nil {
		return nil, err
	}
	if c.AuthUrl == "" && c.StorageUrl == "" {
		return nil, errors.New("no OpenStack authentication URL: set OS_AUTH_URL or add ?auth_url=URL, and set " +
			"OS_USERNAME, OS_PASSWORD and OS_PROJECT_NAME as for OpenStack's tools")
	}
	return &swiftContainer{c: c, container: u.Host, path: strings.Trim(u.Path, "/"), say: o.Say}, nil
}

func (s *swiftContainer) file(name string) string { return strings.Trim(s.path+"/"+name, "/") }

// classifySwiftError marks an error as temporary, as a permission error or as a missing file.
func classifySwiftError(err error) error {
	var answer *swift.Error
	if !errors.As(err, &answer) {
		return err
	}
	switch code := answer.StatusCode; {
	case errors.Is(err, swift.ContainerNotFound):
		return errors.New("there is no such container")
	case code == http.StatusNotFound:
		return fs.ErrNotExist
	case code == http.StatusUnauthorized || code == http.StatusForbidden:
		return permissionError{err}
	case code == http.StatusTooManyRequests || code == http.StatusRequestTimeout || code == 498 || code >= 500 && code != http.StatusInsufficientStorage:
		return retryLater(err)
	}
	return err
}

// call sends a request about an object.
func (s *swiftContainer) call(ctx context.Context, method, object string, query url.Values, headers swift.Headers, body []byte) (*http.Response, error) {
	at, err := s.c.GetStorageUrl(ctx)
	if err != nil {
		return nil, classifySwiftError(err)
	}
	o := swift.RequestOpts{Container: s.container, ObjectName: object, Operation: method, Parameters: query, Headers: headers,
		OnReAuth: func() (string, error) { return s.c.StorageUrl, nil }}
	if body != nil {
		o.Body = bytes.NewReader(body)
		o.Headers = swift.Headers{"Content-Length": strconv.Itoa(len(body)), "Content-Type": "application/octet-stream"}
		if query == nil {
			o.Headers["Etag"] = etag(body) // The store verifies the data against this.
		}
	}
	a, _, err := s.c.Call(ctx, at, o)
	return a, classifySwiftError(err)
}

func etag(b []byte) string { return fmt.Sprintf("%x", md5.Sum(b)) }

// request is like call, but reads and returns the response body.
func (s *swiftContainer) request(ctx context.Context, method, object string, query url.Values, body []byte) ([]byte, error) {
	a, err := s.call(ctx, method, object, query, swift.Headers{"Accept": "application/json"}, body)
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(io.LimitReader(a.Body, 64<<20))
	return text, errors.Join(err, a.Body.Close())
}

func (s *swiftContainer) open(ctx context.Context, name string, at int64) (io.ReadCloser, int64, error) {
	if s.file(name) == "" { // The container itself is not a file.
		return nil, 0, fs.ErrNotExist
	}
	headers := swift.Headers{}
	if at > 0 {
		headers["Range"] = fmt.Sprintf("bytes=%d-", at)
	}
	a, err := s.call(ctx, http.MethodGet, s.file(name), nil, headers, nil)
	if err != nil {
		return nil, 0, err
	}
	return bodyOf(a, at)
}

func (s *swiftContainer) list(ctx context.Context, dir string) (files []File, err error) {
	o := &swift.ObjectsOpts{Prefix: listPrefix(s.path, dir), Delimiter: '/'}
	for {
		page, err := s.c.Objects(ctx, s.container, o)
		if err != nil {
			return nil, classifySwiftError(err)
		}
		if len(page) == 0 {
			return files, nil
		}
		if files, err = s.add(ctx, files, page, o.Prefix); err != nil {
			return nil, err
		}
		o.Marker = page[len(page)-1].Name
	}
}

// add appends one page of a listing to files, without the segments directory.
func (s *swiftContainer) add(ctx context.Context, files []File, page []swift.Object, prefix string) ([]File, error) {
	for _, o := range page {
		f := File{Name: strings.TrimSuffix(strings.TrimPrefix(o.Name, prefix), "/"), Size: o.Bytes, Dir: o.PseudoDirectory, Changed: o.LastModified}
		if f.Name == "" || o.Name == segments+"/" {
			continue
		}
		if o.ObjectType == swift.StaticLargeObjectType { // Some Swift releases do not list the total size.
			whole, _, err := s.c.Object(ctx, s.container, o.Name)
			if err != nil {
				return nil, classifySwiftError(err)
			}
			f.Size = whole.Bytes
		}
		if files = append(files, f); len(files) > maxFiles {
			return nil, fmt.Errorf("there are more than %d files", maxFiles)
		}
	}
	return files, nil
}

func (s *swiftContainer) remove(ctx context.Context, name string) error {
	return s.delete(ctx, s.file(name))
}

// delete deletes an object, with its segments if it has some.
func (s *swiftContainer) delete(ctx context.Context, object string) error {
	_, headers, err := s.c.Object(ctx, s.container, object)
	if err = classifySwiftError(err); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	if !headers.IsLargeObjectSLO() {
		_, err = s.request(ctx, http.MethodDelete, object, nil, nil)
	} else {
		var text []byte
		var said struct {
			Status string `json:"Response Status"`
		}
		text, err = s.request(ctx, http.MethodDelete, object, url.Values{"multipart-manifest": {"delete"}}, nil)
		if err == nil && json.Unmarshal(text, &said) == nil && said.Status != "" && !strings.HasPrefix(said.Status, "200") {
			err = fmt.Errorf("the file was only partly deleted: %.80s", said.Status)
		}
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (s *swiftContainer) close() error {
	if t, ok := s.c.Transport.(*http.Transport); ok {
		t.CloseIdleConnections()
	}
	return nil
}

const (
	// segments is the directory in the container with the parts of large files.
	segments = ".segments"
	// maxSegments is Swift's limit on the segments in one manifest. Manifests can be nested.
	maxSegments = 1000
)

// segment is an entry in the manifest of a static large object (SLO).
type segment struct {
	Path string `json:"path"`
	Etag string `json:"etag,omitempty"`
	Size int64  `json:"size_bytes"`
}

// swiftFile uploads a file as a plain object if it has one piece, and otherwise as a static large
// object with one segment per piece.
type swiftFile struct {
	s                *swiftContainer
	name             string
	segmentPrefix    string
	lists            int
	done             []segment // Nested manifests.
	current          []segment
	oldSegments      []string // Segments of the file that is being replaced.
	oldSegmentsKnown bool
	manifestSent     bool // The file may have been committed.
}

func (s *swiftContainer) begin(name string) (upload, error) {
	file := s.file(name)
	return &swiftFile{s: s, name: file, segmentPrefix: path.Join(segments, file, strings.ToLower(rand.Text()[:8])) + "/"}, nil
}

func (f *swiftFile) put(ctx context.Context, p piece) error {
	if p.last && p.number == 0 {
		if err := f.findOldSegments(ctx); err != nil {
			return err
		}
		if _, err := f.s.request(ctx, http.MethodPut, f.name, nil, append([]byte{}, p.bytes...)); err != nil {
			return err
		}
		f.deleteOldSegments(ctx)
		return nil
	}
	if len(f.current) == maxSegments-1 {
		if err := f.nestSegments(ctx); err != nil {
			return err
		}
	}
	if len(p.bytes) == 0 {
		return nil // Swift does not allow empty segments.
	}
	name := fmt.Sprintf("%s%06d", f.segmentPrefix, p.number)
	if _, err := f.s.request(ctx, http.MethodPut, name, nil, p.bytes); err != nil {
		return err
	}
	f.current = append(f.current, segment{Path: f.s.container + "/" + name, Etag: etag(p.bytes), Size: int64(len(p.bytes))})
	return nil
}

// nestSegments moves the current segments into a nested manifest, to stay below maxSegments.
func (f *swiftFile) nestSegments(ctx context.Context) error {
	name, size := fmt.Sprintf("%slist-%03d", f.segmentPrefix, f.lists), int64(0)
	for _, s := range f.current {
		size += s.Size
	}
	if err := f.putManifest(ctx, name, f.current); err != nil {
		return err
	}
	f.lists++
	f.done = append(f.done, segment{Path: f.s.container + "/" + name, Size: size})
	f.current = nil
	return nil
}

// putManifest creates a static large object from the segments.
func (f *swiftFile) putManifest(ctx context.Context, name string, all []segment) error {
	text, err := json.Marshal(all)
	if err != nil {
		return err
	}
	_, err = f.s.request(ctx, http.MethodPut, name, url.Values{"multipart-manifest": {"put"}}, text)
	return err
}

func (f *swiftFile) finish(ctx context.Context, _ int64) error {
	if len(f.done)+len(f.current) == 0 {
		return nil
	}
	if err := f.findOldSegments(ctx); err != nil {
		return err
	}
	f.manifestSent = true
	if err := f.putManifest(ctx, f.name, append(append([]segment{}, f.done...), f.current...)); err != nil {
		return err
	}
	f.deleteOldSegments(ctx)
	return nil
}

// findOldSegments records the segments of the file that will be replaced. It does so only once,
// because a retry could see the new file.
func (f *swiftFile) findOldSegments(ctx context.Context) error {
	if f.oldSegmentsKnown {
		return nil
	}
	_, headers, err := f.s.c.Object(ctx, f.s.container, f.name)
	if err = classifySwiftError(err); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err == nil && headers.IsLargeObjectSLO() {
		text, err := f.s.request(ctx, http.MethodGet, f.name, url.Values{"multipart-manifest": {"get"}}, nil)
		if err != nil {
			return err
		}
		var old []struct{ Name string }
		if err := json.Unmarshal(text, &old); err != nil {
			return fmt.Errorf("cannot list the old file's segments: %w", err)
		}
		for _, o := range old {
			container, name, _ := strings.Cut(strings.TrimPrefix(o.Name, "/"), "/")
			// Segments outside this directory may belong to another program.
			if container == f.s.container && strings.HasPrefix(name, segments+"/") {
				f.oldSegments = append(f.oldSegments, name)
			}
		}
	}
	f.oldSegmentsKnown = true
	return nil
}

// deleteOldSegments deletes the segments of the replaced file. Failures only cause warnings.
func (f *swiftFile) deleteOldSegments(ctx context.Context) {
	for _, name := range f.oldSegments {
		if err := f.s.delete(ctx, name); err != nil {
			f.s.say("warning: the file was written, but a part of the previous file could not be deleted: %s: %v", name, err)
		}
	}
}

func (f *swiftFile) abort(ctx context.Context) (err error) {
	if f.manifestSent { // The file may exist and need its segments.
		return fmt.Errorf("cannot tell whether the file was written, so its segments in %s are kept", f.segmentPrefix)
	}
	for _, s := range append(f.done, f.current...) {
		_, name, _ := strings.Cut(s.Path, "/")
		err = cmp.Or(f.s.delete(ctx, name), err)
	}
	return err
}
