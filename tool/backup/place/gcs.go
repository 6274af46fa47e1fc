package place

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/oauth2"
)

// googleBucket is the store for a path in a Google Cloud Storage bucket. It uses the JSON API,
// which has resumable uploads.
type googleBucket struct {
	client       *http.Client
	endpoint     string
	bucket, path string
}

func openGCS(u *url.URL, o Options) (store, error) {
	query := u.Query()
	if err := checkQuery(query, "credentials=FILE and endpoint=URL", "credentials", "endpoint"); err != nil {
		return nil, err
	}
	if u.User != nil {
		return nil, errors.New("the URL must not contain a user: specify the credentials file with GOOGLE_APPLICATION_CREDENTIALS or ?credentials=FILE")
	}
	t, err := transport(o.Timeout, "")
	if err != nil {
		return nil, err
	}
	g := &googleBucket{client: &http.Client{Transport: t}, bucket: u.Host, path: strings.Trim(u.Path, "/")}
	// As in Google's libraries, an emulator needs no credentials.
	emulator := os.Getenv("STORAGE_EMULATOR_HOST")
	if emulator != "" && !strings.Contains(emulator, "://") {
		emulator = "http://" + emulator
	}
	g.endpoint = strings.TrimSuffix(cmp.Or(query.Get("endpoint"), emulator, "https://storage.googleapis.com"), "/")
	if e, err := url.Parse(g.endpoint); err != nil || e.Host == "" || e.User != nil || e.Scheme != "http" && e.Scheme != "https" {
		return nil, errors.New("invalid endpoint: expected https://HOST:PORT")
	}
	if emulator != "" && query.Get("endpoint") == "" && query.Get("credentials") == "" {
		return g, nil
	}
	tokens, err := googleTokens(context.WithValue(context.Background(), oauth2.HTTPClient, g.client), query.Get("credentials"))
	if err != nil {
		return nil, err
	}
	g.client = &http.Client{Transport: &oauth2.Transport{Source: retryableTokens{tokens}, Base: t}, CheckRedirect: sameOrigin}
	return g, nil
}

func (g *googleBucket) file(name string) string { return strings.Trim(g.path+"/"+name, "/") }

// request sends a request for the bucket's objects. above is a prefix of the API path, and what a
// suffix. A status of 400 or higher is an error.
func (g *googleBucket) request(ctx context.Context, method, above, what string, query url.Values, body io.Reader) (*http.Response, error) {
	to := g.endpoint + above + "/storage/v1/b/" + url.PathEscape(g.bucket) + "/o" + what + "?" + query.Encode()
	r, err := http.NewRequestWithContext(ctx, method, to, body)
	if err != nil {
		return nil, err
	}
	return checkResponse(g.client.Do(r))
}

// checkResponse converts a response with an error status to an error.
func checkResponse(a *http.Response, err error) (*http.Response, error) {
	if err != nil || a.StatusCode < 400 {
		return a, err
	}
	defer a.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(a.Body, 64<<10)) // The body only adds detail.
	var said struct {
		Error struct{ Message string }
	}
	_ = json.Unmarshal(text, &said)
	if a.StatusCode == http.StatusNotFound { // the caller knows whether it named an object or only the bucket
		return nil, fs.ErrNotExist
	}
	return nil, statusError(a, said.Error.Message)
}

func (g *googleBucket) open(ctx context.Context, name string, at int64) (io.ReadCloser, int64, error) {
	if g.file(name) == "" { // The bucket itself is not a file.
		return nil, 0, fs.ErrNotExist
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, g.endpoint+"/storage/v1/b/"+url.PathEscape(g.bucket)+"/o/"+url.PathEscape(g.file(name))+"?alt=media", nil)
	if err != nil {
		return nil, 0, err
	}
	return getFile(g.client, r, at)
}

func (g *googleBucket) list(ctx context.Context, dir string) (files []File, err error) {
	prefix := listPrefix(g.path, dir)
	query := url.Values{"prefix": {prefix}, "delimiter": {"/"}, "fields": {"items(name,size,updated),prefixes,nextPageToken"}}
	for {
		a, err := g.request(ctx, http.MethodGet, "", "", query, nil)
		if err != nil {
			if errors.Is(err, fs.ErrNotExist) {
				err = errors.New("there is no such bucket")
			}
			return nil, err
		}
		var page struct {
			Items []struct {
				Name    string
				Size    int64 `json:",string"`
				Updated time.Time
			}
			Prefixes      []string
			NextPageToken string
		}
		err = json.NewDecoder(io.LimitReader(a.Body, 64<<20)).Decode(&page)
		if err = errors.Join(err, a.Body.Close()); err != nil {
			return nil, err
		}
		for _, p := range page.Prefixes {
			files = append(files, File{Name: strings.TrimSuffix(strings.TrimPrefix(p, prefix), "/"), Dir: true})
		}
		for _, i := range page.Items {
			if i.Name != prefix { // Skip the empty object that some programs use as a directory marker.
				files = append(files, File{Name: strings.TrimPrefix(i.Name, prefix), Size: i.Size, Changed: i.Updated})
			}
		}
		if len(files) > maxFiles {
			return nil, fmt.Errorf("there are more than %d files", maxFiles)
		}
		if page.NextPageToken == "" {
			return files, nil
		}
		query.Set("pageToken", page.NextPageToken)
	}
}

func (g *googleBucket) remove(ctx context.Context, name string) error {
	a, err := g.request(ctx, http.MethodDelete, "", "/"+url.PathEscape(g.file(name)), nil, nil)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return a.Body.Close()
}

func (g *googleBucket) close() error {
	g.client.CloseIdleConnections()
	return nil
}

// googleFile is a resumable upload, identified by its session URL. Its last piece commits it.
type googleFile struct {
	g       *googleBucket
	name    string
	session string
	tried   int // 1 + the number of the last piece attempted, which may be partly stored.
}

func (g *googleBucket) begin(name string) (upload, error) {
	return &googleFile{g: g, name: g.file(name)}, nil
}

func (f *googleFile) put(ctx context.Context, p piece) error {
	if f.session == "" {
		a, err := f.g.request(ctx, http.MethodPost, "/upload", "", url.Values{"uploadType": {"resumable"}, "name": {f.name}}, nil)
		if err != nil {
			if errors.Is(err, fs.ErrNotExist) {
				err = errors.New("there is no such bucket")
			}
			return err
		}
		f.session = a.Header.Get("Location")
		if err := a.Body.Close(); err != nil || f.session == "" {
			return errors.Join(errors.New("the store did not start the upload"), err)
		}
	}
	total, end := "*", p.at+int64(len(p.bytes))
	if p.last {
		total = strconv.FormatInt(end, 10)
	}
	have := p.at
	if f.tried == p.number+1 {
		var err error
		if have, err = f.send(ctx, nil, "bytes */"+total, end); err != nil || have >= end && (!p.last || have > end) {
			return err
		}
		if have < p.at {
			return fmt.Errorf("the store lost part of the upload: it has %d of %d bytes", have, p.at)
		}
	}
	f.tried = p.number + 1
	part := fmt.Sprintf("bytes %d-%d/%s", have, end-1, total)
	if have == end {
		part = "bytes */" + total
	}
	have, err := f.send(ctx, p.bytes[have-p.at:], part, end)
	if err == nil && have < end {
		err = temporaryError{fmt.Errorf("the store accepted only %d of %d bytes", have, end)}
	}
	return err
}

// send uploads part with the Content-Range which. An empty part queries the upload's status. send
// returns the number of bytes stored, or end+1 if the object is complete.
func (f *googleFile) send(ctx context.Context, part []byte, which string, end int64) (int64, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPut, f.session, bytes.NewReader(part))
	if err != nil {
		return 0, errors.New("the store returned no upload URL")
	}
	r.Header.Set("Content-Range", which)
	a, err := f.g.client.Do(r)
	if err != nil {
		return 0, err
	}
	if a.StatusCode != http.StatusPermanentRedirect { // 308 means "Resume Incomplete".
		if a, err = checkResponse(a, nil); err != nil {
			return 0, err
		}
		return end + 1, a.Body.Close()
	}
	if err := a.Body.Close(); err != nil {
		return 0, err
	}
	_, last, found := strings.Cut(a.Header.Get("Range"), "-")
	if !found {
		return 0, nil // No bytes are stored yet.
	}
	n, err := strconv.ParseInt(last, 10, 64)
	return n + 1, err
}

func (f *googleFile) finish(context.Context, int64) error { return nil }

func (f *googleFile) abort(ctx context.Context) error {
	if f.session == "" {
		return nil
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodDelete, f.session, nil)
	if err != nil {
		return err
	}
	// The status is always 499. Without this request, the upload expires after a week.
	a, err := f.g.client.Do(r)
	if err != nil {
		return err
	}
	return a.Body.Close()
}
