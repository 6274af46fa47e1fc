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

// swiftContainer is a path in a container of OpenStack's object store. The library logs in and lists; files are written here.
type swiftContainer struct {
	c               *swift.Connection
	container, path string
	say             func(format string, args ...any)
}

func openSwift(u *url.URL, o Options) (store, error) {
	query := u.Query()
	if err := only(query, "auth_url=URL, project=NAME, domain=NAME and region=NAME", "auth_url", "project", "domain", "region"); err != nil {
		return nil, err
	}
	t, err := transport(o.Timeout, os.Getenv("OS_CACERT"))
	if err != nil {
		return nil, err
	}
	c := &swift.Connection{AuthUrl: query.Get("auth_url"), Tenant: query.Get("project"), Domain: query.Get("domain"), Region: query.Get("region"),
		Transport: t, Timeout: o.Timeout, ConnectTimeout: o.Timeout, Retries: 1} // for a login that has expired; else see again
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

// swiftFault says what an answer means for who may ask again.
func swiftFault(err error) error {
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
		return denied{err}
	case code == http.StatusTooManyRequests || code == http.StatusRequestTimeout || code == 498 || code >= 500 && code != http.StatusInsufficientStorage:
		return retryLater(err)
	}
	return err
}

// call sends a request about an object.
func (s *swiftContainer) call(ctx context.Context, method, object string, query url.Values, headers swift.Headers, body []byte) (*http.Response, error) {
	at, err := s.c.GetStorageUrl(ctx)
	if err != nil {
		return nil, swiftFault(err)
	}
	o := swift.RequestOpts{Container: s.container, ObjectName: object, Operation: method, Parameters: query, Headers: headers,
		OnReAuth: func() (string, error) { return s.c.StorageUrl, nil }}
	if body != nil {
		o.Body = bytes.NewReader(body)
		o.Headers = swift.Headers{"Content-Length": strconv.Itoa(len(body)), "Content-Type": "application/octet-stream"}
		if query == nil {
			o.Headers["Etag"] = etag(body) // with which the store checks what it gets
		}
	}
	a, _, err := s.c.Call(ctx, at, o)
	return a, swiftFault(err)
}

func etag(b []byte) string { return fmt.Sprintf("%x", md5.Sum(b)) }

// ask is call for a small answer.
func (s *swiftContainer) ask(ctx context.Context, method, object string, query url.Values, body []byte) ([]byte, error) {
	a, err := s.call(ctx, method, object, query, swift.Headers{"Accept": "application/json"}, body)
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(io.LimitReader(a.Body, 64<<20))
	return text, errors.Join(err, a.Body.Close())
}

func (s *swiftContainer) open(ctx context.Context, name string, at int64) (io.ReadCloser, int64, error) {
	if s.file(name) == "" { // all of a container is no file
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
	o := &swift.ObjectsOpts{Prefix: under(s.path, dir), Delimiter: '/'}
	for {
		page, err := s.c.Objects(ctx, s.container, o)
		if err != nil {
			return nil, swiftFault(err)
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

// add adds what a page of a list has.
func (s *swiftContainer) add(ctx context.Context, files []File, page []swift.Object, prefix string) ([]File, error) {
	for _, o := range page {
		f := File{Name: strings.TrimSuffix(strings.TrimPrefix(o.Name, prefix), "/"), Size: o.Bytes, Dir: o.PseudoDirectory, Changed: o.LastModified}
		if f.Name == "" || o.Name == segments+"/" {
			continue
		}
		if o.ObjectType == swift.StaticLargeObjectType { // not every release lists the size of all segments
			whole, _, err := s.c.Object(ctx, s.container, o.Name)
			if err != nil {
				return nil, swiftFault(err)
			}
			f.Size = whole.Bytes
		}
		if files = append(files, f); len(files) > mostFiles {
			return nil, fmt.Errorf("there are more than %d files", mostFiles)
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
	if err = swiftFault(err); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	if !headers.IsLargeObjectSLO() {
		_, err = s.ask(ctx, http.MethodDelete, object, nil, nil)
	} else {
		var text []byte
		var said struct {
			Status string `json:"Response Status"`
		}
		text, err = s.ask(ctx, http.MethodDelete, object, url.Values{"multipart-manifest": {"delete"}}, nil)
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
	// mostSegments is how many a list of segments may have. A segment may have a list itself.
	mostSegments = 1000
)

// segment is an entry of such a list.
type segment struct {
	Path string `json:"path"`
	Etag string `json:"etag,omitempty"`
	Size int64  `json:"size_bytes"`
}

// swiftFile is one object if it is one piece, else a list of segments.
type swiftFile struct {
	s       *swiftContainer
	name    string
	own     string // how the names of its segments begin
	lists   int
	done    []segment // that are lists themselves
	current []segment
	before  []string // segments of the file that has the name
	looked  bool
	listed  bool // the file may be there
}

func (s *swiftContainer) begin(name string) (upload, error) {
	file := s.file(name)
	return &swiftFile{s: s, name: file, own: path.Join(segments, file, strings.ToLower(rand.Text()[:8])) + "/"}, nil
}

func (f *swiftFile) put(ctx context.Context, p piece) error {
	if p.last && p.number == 0 {
		if err := f.look(ctx); err != nil {
			return err
		}
		if _, err := f.s.ask(ctx, http.MethodPut, f.name, nil, append([]byte{}, p.bytes...)); err != nil {
			return err
		}
		f.clean(ctx)
		return nil
	}
	if len(f.current) == mostSegments-1 {
		if err := f.fold(ctx); err != nil {
			return err
		}
	}
	if len(p.bytes) == 0 {
		return nil // a segment has at least a byte
	}
	name := fmt.Sprintf("%s%06d", f.own, p.number)
	if _, err := f.s.ask(ctx, http.MethodPut, name, nil, p.bytes); err != nil {
		return err
	}
	f.current = append(f.current, segment{Path: f.s.container + "/" + name, Etag: etag(p.bytes), Size: int64(len(p.bytes))})
	return nil
}

// fold makes one segment of those that are there.
func (f *swiftFile) fold(ctx context.Context) error {
	name, size := fmt.Sprintf("%slist-%03d", f.own, f.lists), int64(0)
	for _, s := range f.current {
		size += s.Size
	}
	if err := f.write(ctx, name, f.current); err != nil {
		return err
	}
	f.lists++
	f.done = append(f.done, segment{Path: f.s.container + "/" + name, Size: size})
	f.current = nil
	return nil
}

// write has segments be an object.
func (f *swiftFile) write(ctx context.Context, name string, all []segment) error {
	text, err := json.Marshal(all)
	if err != nil {
		return err
	}
	_, err = f.s.ask(ctx, http.MethodPut, name, url.Values{"multipart-manifest": {"put"}}, text)
	return err
}

func (f *swiftFile) finish(ctx context.Context, _ int64) error {
	if len(f.done)+len(f.current) == 0 {
		return nil
	}
	if err := f.look(ctx); err != nil {
		return err
	}
	f.listed = true
	if err := f.write(ctx, f.name, append(append([]segment{}, f.done...), f.current...)); err != nil {
		return err
	}
	f.clean(ctx)
	return nil
}

// look remembers the segments of the file that will be replaced. It does so once: later it might see the new one.
func (f *swiftFile) look(ctx context.Context) error {
	if f.looked {
		return nil
	}
	_, headers, err := f.s.c.Object(ctx, f.s.container, f.name)
	if err = swiftFault(err); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err == nil && headers.IsLargeObjectSLO() {
		text, err := f.s.ask(ctx, http.MethodGet, f.name, url.Values{"multipart-manifest": {"get"}}, nil)
		if err != nil {
			return err
		}
		var old []struct{ Name string }
		if err := json.Unmarshal(text, &old); err != nil {
			return fmt.Errorf("cannot list the old file's segments: %w", err)
		}
		for _, o := range old {
			container, name, _ := strings.Cut(strings.TrimPrefix(o.Name, "/"), "/")
			if container == f.s.container && strings.HasPrefix(name, segments+"/") { // others may be somebody else's
				f.before = append(f.before, name)
			}
		}
	}
	f.looked = true
	return nil
}

// clean deletes the segments of the file that was replaced.
func (f *swiftFile) clean(ctx context.Context) {
	for _, name := range f.before {
		if err := f.s.delete(ctx, name); err != nil {
			f.s.say("warning: the file was written, but a part of the previous file could not be deleted: %s: %v", name, err)
		}
	}
}

func (f *swiftFile) abort(ctx context.Context) (err error) {
	if f.listed { // the answer may have been lost, and the file needs them
		return fmt.Errorf("cannot tell whether the file was written, so its segments in %s are kept", f.own)
	}
	for _, s := range append(f.done, f.current...) {
		_, name, _ := strings.Cut(s.Path, "/")
		err = cmp.Or(f.s.delete(ctx, name), err)
	}
	return err
}
