package place

import (
	"context"
	"io"
	"net/url"
	"path/filepath"
	"strings"
)

// Sub returns a subdirectory as a location. It shares p's connections, and its Close does nothing.
func (p *Place) Sub(dir string) *Place {
	s := &Place{store: subStore{p.store, dir}, shown: p.Path(dir), local: p.local, o: p.o}
	s.reached.Store(p.reached.Load())
	return s
}

// subStore is the backend for a subdirectory of another backup location, such as the directory of
// one backup among several.
type subStore struct {
	store
	dir string
}

func (i subStore) file(name string) string { return strings.TrimSuffix(i.dir+"/"+name, "/") }

func (i subStore) begin(name string) (upload, error) { return i.store.begin(i.file(name)) }

func (i subStore) open(ctx context.Context, name string, at int64) (io.ReadCloser, int64, error) {
	return i.store.open(ctx, i.file(name), at)
}

func (i subStore) list(ctx context.Context, dir string) ([]File, error) {
	return i.store.list(ctx, i.file(dir))
}

func (i subStore) remove(ctx context.Context, name string) error {
	return i.store.remove(ctx, i.file(name))
}

func (i subStore) close() error { return nil }

// listPrefix returns the key prefix of the objects in a directory of a bucket.
func listPrefix(path, dir string) string {
	if all := strings.Trim(path+"/"+dir, "/"); all != "" {
		return all + "/"
	}
	return ""
}

// Join appends name to a location's path or URL, and preserves the URL's query.
func Join(text, name string) string {
	if !IsURL(text) {
		return filepath.Join(text, name)
	}
	query := ""
	if i := strings.IndexByte(text, '?'); i >= 0 {
		text, query = text[:i], text[i:]
	}
	return strings.TrimSuffix(text, "/") + "/" + url.PathEscape(name) + query
}
