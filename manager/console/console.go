package console

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"io/fs"
	"maps"
	"net"
	"net/http"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// Port is the console's port, as in Redis Enterprise.
const Port = 8443

//go:embed web
var web embed.FS

// file is a static asset that is ready to be served.
type file struct {
	kind, tag     string
	text, gzipped []byte
}

var kinds = map[string]string{".html": "text/html; charset=utf-8", ".css": "text/css; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".svg": "image/svg+xml"}

// commentLine matches the indentation of a script's line, and the rest if it is only a comment.
// Browsers get neither, which shortens the download and keeps line numbers. No string may span lines.
var commentLine = regexp.MustCompile(`(?m)^\t*(//.*$|/\*\* .*\*/$|/\*\*$| \* .*$| \*/$)?`)

// files returns the static assets by URL path. They are compressed once, on first use.
var files = sync.OnceValue(func() map[string]*file {
	all := map[string]*file{}
	err := fs.WalkDir(web, "web", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := web.ReadFile(name)
		if err != nil {
			return err
		}
		if path.Ext(name) == ".js" {
			text = commentLine.ReplaceAll(text, nil)
		}
		var packed bytes.Buffer
		z, err := gzip.NewWriterLevel(&packed, gzip.BestCompression)
		if err != nil {
			return err
		}
		if _, err := z.Write(text); err != nil {
			return err
		}
		if err := z.Close(); err != nil {
			return err
		}
		sum := sha256.Sum256(text)
		all[strings.TrimPrefix(name, "web")] = &file{kind: kinds[path.Ext(name)], tag: `"` + hex.EncodeToString(sum[:8]) + `"`, text: text, gzipped: packed.Bytes()}
		return nil
	})
	if err != nil {
		panic(err) // unreachable: the files are embedded
	}
	all["/"] = all["/index.html"]
	return all
})

// Version returns a hash of the static assets. An open console polls it to detect upgrades.
var Version = sync.OnceValue(func() string {
	sum := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(files())) {
		sum.Write([]byte(name + files()[name].tag))
	}
	return hex.EncodeToString(sum.Sum(nil)[:8])
})

// policy is the Content-Security-Policy. It forbids external resources, inline scripts and framing.
// Handler appends the other machines to connect-src, so that the page can find a reachable one when
// its own machine fails.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; base-uri 'none'; form-action 'self'; frame-ancestors 'none'; connect-src 'self'"

// Handler serves the static assets and passes all other requests to api. others returns the origins
// of the other machines' consoles, such as https://10.77.0.2:8443.
func Handler(api http.Handler, others func() []string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		head := w.Header()
		allowed := policy
		for _, one := range others() {
			if !strings.Contains(one, "[") { // the policy syntax does not allow IPv6 addresses
				allowed += " " + one
			}
		}
		head.Set("Content-Security-Policy", allowed)
		head.Set("X-Content-Type-Options", "nosniff")
		head.Set("Referrer-Policy", "no-referrer")
		f := files()[r.URL.Path]
		switch {
		case f != nil && (r.Method == http.MethodGet || r.Method == http.MethodHead):
			f.serve(w, r)
		case r.Header.Get("Sec-Fetch-Dest") == "empty": // a fetch by the console's scripts
			q := &fetchWriter{ResponseWriter: w, acceptsGzip: acceptsGzip(r)}
			defer q.close()
			api.ServeHTTP(q, r)
		default:
			api.ServeHTTP(w, r)
		}
	})
}

func (f *file) serve(w http.ResponseWriter, r *http.Request) {
	head := w.Header()
	head.Set("Content-Type", f.kind)
	head.Set("Cache-Control", "no-cache") // revalidate, so that upgrades appear immediately
	head.Set("ETag", f.tag)
	head.Set("Vary", "Accept-Encoding")
	if strings.Contains(r.Header.Get("If-None-Match"), f.tag) {
		w.WriteHeader(http.StatusNotModified)
		return
	}
	text := f.text
	if acceptsGzip(r) {
		head.Set("Content-Encoding", "gzip")
		text = f.gzipped
	}
	head.Set("Content-Length", strconv.Itoa(len(text)))
	if r.Method == http.MethodGet {
		_, _ = w.Write(text) // fails only if the client has disconnected
	}
}

// acceptsGzip reports whether the client accepts gzip-compressed responses.
func acceptsGzip(r *http.Request) bool {
	return strings.Contains(r.Header.Get("Accept-Encoding"), "gzip")
}

// fetchWriter adapts API responses for the console's scripts. It removes WWW-Authenticate, which
// would open the browser's password dialog, and compresses JSON for slow networks.
type fetchWriter struct {
	http.ResponseWriter
	acceptsGzip bool
	gzipped     *gzip.Writer
}

func (q *fetchWriter) WriteHeader(status int) {
	head := q.Header()
	head.Del("WWW-Authenticate")
	if q.acceptsGzip && head.Get("Content-Type") == "application/json" {
		head.Set("Content-Encoding", "gzip")
		head.Del("Content-Length")
		q.gzipped = gzip.NewWriter(q.ResponseWriter)
	}
	q.ResponseWriter.WriteHeader(status)
}

func (q *fetchWriter) Write(b []byte) (int, error) {
	if q.gzipped != nil {
		return q.gzipped.Write(b)
	}
	return q.ResponseWriter.Write(b)
}

func (q *fetchWriter) close() {
	if q.gzipped != nil {
		_ = q.gzipped.Close() // fails only if the client has disconnected
	}
}

// Unwrap is for http.ResponseController.
func (q *fetchWriter) Unwrap() http.ResponseWriter { return q.ResponseWriter }

// Doorway returns the handler for the API's port, own. It redirects browsers that open "/" to the
// console's port. If that port is 0 or the request came through port forwarding, it serves the
// console itself.
func Doorway(api http.Handler, others func() []string, own, port int) http.Handler {
	page := Handler(api, others)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host, asked, err := net.SplitHostPort(r.Host)
		if err != nil {
			host, asked = strings.Trim(r.Host, "[]"), "443"
		}
		forwarded := asked != strconv.Itoa(own) // the console's port may not be forwarded
		switch {
		case r.URL.Path == "/" && !wantsPage(r):
			api.ServeHTTP(w, r)
		case port == 0 || forwarded:
			page.ServeHTTP(w, r)
		case r.URL.Path == "/":
			http.Redirect(w, r, "https://"+net.JoinHostPort(host, strconv.Itoa(port))+"/", http.StatusTemporaryRedirect)
		default:
			api.ServeHTTP(w, r)
		}
	})
}

// wantsPage reports whether a request asks for HTML, as a browser does.
func wantsPage(r *http.Request) bool {
	return (r.Method == http.MethodGet || r.Method == http.MethodHead) && strings.Contains(r.Header.Get("Accept"), "text/html")
}
