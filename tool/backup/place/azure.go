package place

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"strings"
)

// azureContainer is a path in a container of Azure Blob Storage. Its library brings 8 MB into the program, for lists in a format of databases, so
// the five requests are made here.
type azureContainer struct {
	client    *http.Client
	container *url.URL
	path      string
}

func openAzure(u *url.URL, o Options) (store, error) {
	query := u.Query()
	if err := only(query, "account=NAME and endpoint=URL", "account", "endpoint"); err != nil {
		return nil, err
	}
	login, err := newAzureLogin(u.User, query.Get("account"))
	if err != nil {
		return nil, err
	}
	endpoint, err := url.Parse(cmp.Or(query.Get("endpoint"), "https://"+login.account+".blob.core.windows.net"))
	if err != nil || endpoint.Host == "" || endpoint.User != nil || endpoint.RawQuery != "" || endpoint.Scheme != "http" && endpoint.Scheme != "https" {
		return nil, errors.New("invalid endpoint: expected https://HOST:PORT")
	}
	t, err := transport(o.Timeout, "")
	if err != nil {
		return nil, err
	}
	login.base = t
	return &azureContainer{client: &http.Client{Transport: login}, container: endpoint.JoinPath(u.Host), path: strings.Trim(u.Path, "/")}, nil
}

// file returns the URL of a file.
func (a *azureContainer) file(name string) *url.URL {
	u := a.container
	for part := range strings.SplitSeq(strings.Trim(a.path+"/"+name, "/"), "/") {
		u = u.JoinPath(url.PathEscape(part))
	}
	return u
}

// ask sends a request and reads the answer.
func (a *azureContainer) ask(ctx context.Context, method string, u *url.URL, query url.Values, content []byte) ([]byte, error) {
	to := *u
	to.RawQuery = query.Encode()
	r, err := http.NewRequestWithContext(ctx, method, to.String(), bytes.NewReader(content))
	if err != nil {
		return nil, err
	}
	answer, err := a.client.Do(r)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	switch code := answer.Header.Get("X-Ms-Error-Code"); {
	case code == "BlobNotFound":
		return nil, fs.ErrNotExist
	case answer.StatusCode >= 400:
		return nil, refused(answer, code)
	}
	return io.ReadAll(io.LimitReader(answer.Body, 64<<20))
}

func (a *azureContainer) open(ctx context.Context, name string, at int64) (io.ReadCloser, int64, error) {
	if a.path == "" && name == "" { // all of a container is no file
		return nil, 0, fs.ErrNotExist
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, a.file(name).String(), nil)
	if err != nil {
		return nil, 0, err
	}
	return getFile(a.client, r, at)
}

func (a *azureContainer) list(ctx context.Context, dir string) (files []File, err error) {
	prefix := under(a.path, dir)
	query := url.Values{"restype": {"container"}, "comp": {"list"}, "prefix": {prefix}, "delimiter": {"/"}}
	for {
		text, err := a.ask(ctx, http.MethodGet, a.container, query, nil)
		if err != nil {
			return nil, err
		}
		var page struct {
			Blobs []struct {
				Name    string
				Size    int64  `xml:"Properties>Content-Length"`
				Changed string `xml:"Properties>Last-Modified"`
			} `xml:"Blobs>Blob"`
			Prefixes   []string `xml:"Blobs>BlobPrefix>Name"`
			NextMarker string
		}
		if err := xml.Unmarshal(text, &page); err != nil {
			return nil, fmt.Errorf("cannot parse the store's file listing: %w", err)
		}
		for _, p := range page.Prefixes {
			files = append(files, File{Name: strings.TrimSuffix(strings.TrimPrefix(p, prefix), "/"), Dir: true})
		}
		for _, b := range page.Blobs {
			changed, _ := http.ParseTime(b.Changed) // zero: it says none
			files = append(files, File{Name: strings.TrimPrefix(b.Name, prefix), Size: b.Size, Changed: changed})
		}
		if len(files) > mostFiles {
			return nil, fmt.Errorf("there are more than %d files", mostFiles)
		}
		if page.NextMarker == "" {
			return files, nil
		}
		query.Set("marker", page.NextMarker)
	}
}

func (a *azureContainer) remove(ctx context.Context, name string) error {
	if _, err := a.ask(ctx, http.MethodDelete, a.file(name), nil, nil); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (a *azureContainer) close() error {
	a.client.CloseIdleConnections()
	return nil
}

// azureFile is a list of blocks. Those of an upload that was given up the store deletes after a week.
type azureFile struct {
	a      *azureContainer
	url    *url.URL
	blocks []string
}

func (a *azureContainer) begin(name string) (upload, error) {
	return &azureFile{a: a, url: a.file(name)}, nil
}

func (f *azureFile) put(ctx context.Context, p piece) error {
	if len(p.bytes) == 0 {
		return nil // an empty file has no blocks
	}
	block := base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "%06d", p.number))
	if _, err := f.a.ask(ctx, http.MethodPut, f.url, url.Values{"comp": {"block"}, "blockid": {block}}, p.bytes); err != nil {
		return err
	}
	f.blocks = append(f.blocks, block)
	return nil
}

func (f *azureFile) finish(ctx context.Context, _ int64) error {
	list, err := xml.Marshal(struct {
		XMLName xml.Name `xml:"BlockList"`
		Latest  []string
	}{Latest: f.blocks})
	if err != nil {
		return err
	}
	_, err = f.a.ask(ctx, http.MethodPut, f.url, url.Values{"comp": {"blocklist"}}, list)
	return err
}

func (f *azureFile) abort(context.Context) error { return nil }
