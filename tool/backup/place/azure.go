package place

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/binary"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strings"
)

// azureContainer is the store for a path in an Azure Blob Storage container. It sends the five REST
// requests that it needs itself, because the Azure SDK would add 8 MB to the binary.
type azureContainer struct {
	client    *http.Client
	container *url.URL
	path      string
}

func openAzure(u *url.URL, o Options) (store, error) {
	query := u.Query()
	if err := checkQuery(query, "account=NAME and endpoint=URL", "account", "endpoint"); err != nil {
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
	return &azureContainer{client: &http.Client{Transport: login, CheckRedirect: sameOrigin}, container: endpoint.JoinPath(u.Host), path: strings.Trim(u.Path, "/")}, nil
}

// file returns the URL of a file.
func (a *azureContainer) file(name string) *url.URL {
	u := a.container
	for part := range strings.SplitSeq(strings.Trim(a.path+"/"+name, "/"), "/") {
		u = u.JoinPath(url.PathEscape(part))
	}
	return u
}

// request sends a request and returns the response body.
func (a *azureContainer) request(ctx context.Context, method string, u *url.URL, query url.Values, content []byte) ([]byte, error) {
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
		return nil, statusError(answer, code)
	}
	return io.ReadAll(io.LimitReader(answer.Body, 64<<20))
}

func (a *azureContainer) open(ctx context.Context, name string, at int64) (io.ReadCloser, int64, error) {
	if a.path == "" && name == "" { // The container itself is not a file.
		return nil, 0, fs.ErrNotExist
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, a.file(name).String(), nil)
	if err != nil {
		return nil, 0, err
	}
	return getFile(a.client, r, at)
}

func (a *azureContainer) list(ctx context.Context, dir string) (files []File, err error) {
	prefix := listPrefix(a.path, dir)
	query := url.Values{"restype": {"container"}, "comp": {"list"}, "prefix": {prefix}, "delimiter": {"/"}}
	for {
		text, err := a.request(ctx, http.MethodGet, a.container, query, nil)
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
			changed, _ := http.ParseTime(b.Changed) // Zero if the store reports no time.
			files = append(files, File{Name: strings.TrimPrefix(b.Name, prefix), Size: b.Size, Changed: changed})
		}
		if len(files) > maxFiles {
			return nil, fmt.Errorf("there are more than %d files", maxFiles)
		}
		if page.NextMarker == "" {
			return files, nil
		}
		query.Set("marker", page.NextMarker)
	}
}

func (a *azureContainer) remove(ctx context.Context, name string) error {
	if _, err := a.request(ctx, http.MethodDelete, a.file(name), nil, nil); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (a *azureContainer) close() error {
	a.client.CloseIdleConnections()
	return nil
}

// azureFile uploads a block blob, one block per piece. An aborted upload needs no cleanup, because
// Azure deletes uncommitted blocks after a week.
type azureFile struct {
	a      *azureContainer
	url    *url.URL
	blocks []string
	id     uint32 // Distinguishes the blocks from those of other uploads to the same name.
}

func (a *azureContainer) begin(name string) (upload, error) {
	return &azureFile{a: a, url: a.file(name), id: rand.Uint32()}, nil
}

func (f *azureFile) put(ctx context.Context, p piece) error {
	if len(p.bytes) == 0 {
		return nil // an empty file has no blocks
	}
	// All block IDs of a blob must have the same length, and earlier releases use six bytes. A blob
	// has at most 50,000 blocks.
	id := binary.BigEndian.AppendUint32(nil, f.id)
	block := base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint16(id, uint16(p.number)))
	if _, err := f.a.request(ctx, http.MethodPut, f.url, url.Values{"comp": {"block"}, "blockid": {block}}, p.bytes); err != nil {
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
	_, err = f.a.request(ctx, http.MethodPut, f.url, url.Values{"comp": {"blocklist"}}, list)
	return err
}

func (f *azureFile) abort(context.Context) error { return nil }
