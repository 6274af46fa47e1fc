package place

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
)

// web is the read-only store for HTTP and HTTPS URLs. It sends the URL's query with every request,
// because the query may contain an access token.
type web struct {
	url    *url.URL
	client *http.Client
}

var errReadOnly = errors.New("HTTP backup locations are read-only")

func openHTTP(u *url.URL, o Options) (store, error) {
	t, err := transport(o.Timeout, "")
	return &web{u, &http.Client{Transport: t}}, err
}

func (w *web) open(ctx context.Context, name string, at int64) (io.ReadCloser, int64, error) {
	u := *w.url
	if name != "" {
		u = *u.JoinPath(url.PathEscape(name))
	}
	u.User = nil
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return nil, 0, errors.New("cannot make a request for this URL")
	}
	if w.url.User != nil {
		password, given := w.url.User.Password()
		if !given {
			password = os.Getenv(PasswordVariable)
		}
		r.SetBasicAuth(w.url.User.Username(), password)
	}
	return getFile(w.client, r, at)
}

// sameOrigin is the redirect policy of clients whose transport adds credentials to every request.
func sameOrigin(r *http.Request, via []*http.Request) error {
	const maxRedirects = 10 // As in net/http.
	if first := via[0].URL; r.URL.Scheme != first.Scheme || !strings.EqualFold(r.URL.Host, first.Host) {
		return fmt.Errorf("the store redirects to %s://%s: if you trust that server with the credentials, specify it with endpoint=URL", r.URL.Scheme, r.URL.Host)
	}
	if len(via) >= maxRedirects {
		return fmt.Errorf("stopped after %d redirects", maxRedirects)
	}
	return nil
}

// getFile downloads a file from offset at. It also returns the total size, or -1 if unknown.
func getFile(client *http.Client, r *http.Request, at int64) (io.ReadCloser, int64, error) {
	if at > 0 {
		r.Header.Set("Range", fmt.Sprintf("bytes=%d-", at))
	}
	a, err := client.Do(r)
	if err != nil {
		return nil, 0, err
	}
	return bodyOf(a, at)
}

// bodyOf returns a response's body, positioned at offset at of the file, and the total size.
func bodyOf(a *http.Response, at int64) (io.ReadCloser, int64, error) {
	size, err := sizeOf(a, at)
	if err == nil && a.StatusCode == http.StatusOK && at > 0 { // The server ignored Range.
		_, err = io.CopyN(io.Discard, a.Body, at)
	}
	if err != nil {
		return nil, 0, errors.Join(err, a.Body.Close())
	}
	return a.Body, size, nil
}

// sizeOf checks the response to a request from offset at. It returns the file's total size, or -1
// if unknown.
func sizeOf(a *http.Response, at int64) (int64, error) {
	switch {
	case a.StatusCode == http.StatusOK:
		return a.ContentLength, nil
	case a.StatusCode == http.StatusPartialContent && at > 0:
		first, all, _ := strings.Cut(strings.TrimPrefix(a.Header.Get("Content-Range"), "bytes "), "/")
		if !strings.HasPrefix(first, strconv.FormatInt(at, 10)+"-") {
			return 0, errors.New("the server sent a different range of the file than requested")
		}
		if size, err := strconv.ParseInt(all, 10, 64); err == nil && size >= at {
			return size, nil
		}
		return -1, nil
	case a.StatusCode == http.StatusNotFound || a.StatusCode == http.StatusGone:
		return 0, fs.ErrNotExist
	}
	return 0, statusError(a, "")
}

// statusError converts an HTTP status to an error, marked as temporary or as a permission error
// where that applies. why is the server's explanation, if any.
func statusError(a *http.Response, why string) error {
	err := fmt.Errorf("the server responded with %.80q", a.Status)
	if why != "" {
		err = fmt.Errorf("%w: %.300s", err, why)
	}
	if a.StatusCode >= 500 && a.StatusCode != http.StatusInsufficientStorage || a.StatusCode == http.StatusTooManyRequests || a.StatusCode == http.StatusRequestTimeout {
		return retryLater(err)
	}
	if a.StatusCode == http.StatusUnauthorized || a.StatusCode == http.StatusForbidden {
		return permissionError{err}
	}
	return err
}

func (w *web) begin(string) (upload, error)                 { return nil, errReadOnly }
func (w *web) list(context.Context, string) ([]File, error) { return nil, errReadOnly }
func (w *web) remove(context.Context, string) error         { return errReadOnly }
func (w *web) close() error                                 { w.client.CloseIdleConnections(); return nil }
