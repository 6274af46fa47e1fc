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

// Port is where people find the console, as with Redis Enterprise.
const Port = 8443

//go:embed web
var web embed.FS

// file is one of the page's, as browsers get it.
type file struct {
	kind, tag    string
	text, packed []byte
}

var kinds = map[string]string{".html": "text/html; charset=utf-8", ".css": "text/css; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".svg": "image/svg+xml"}

// commentLine matches the indentation of a script's line, and the rest if it is only a comment.
// Browsers get neither, which shortens the download and keeps line numbers. No string may span lines.
var commentLine = regexp.MustCompile(`(?m)^\t*(//.*$|/\*\* .*\*/$|/\*\*$| \* .*$| \*/$)?`)

// files returns those of the page by their paths. They are packed once, when the first browser asks.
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
		all[strings.TrimPrefix(name, "web")] = &file{kind: kinds[path.Ext(name)], tag: `"` + hex.EncodeToString(sum[:8]) + `"`, text: text, packed: packed.Bytes()}
		return nil
	})
	if err != nil {
		panic(err) // never: they are a part of the program
	}
	all["/"] = all["/index.html"]
	return all
})

// Version identifies the page's files. One that is open asks once in a while whether they are still the same.
var Version = sync.OnceValue(func() string {
	sum := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(files())) {
		sum.Write([]byte(name + files()[name].tag))
	}
	return hex.EncodeToString(sum.Sum(nil)[:8])
})

// policy has browsers load nothing from elsewhere, run no script that stands in the page, and show it in no other one. A connection may go to other machines,
// too: a page whose own one doesn't answer finds out by that who does.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; base-uri 'none'; form-action 'self'; frame-ancestors 'none'; connect-src 'self'"

// Handler answers browsers with the page, and what else they ask with the API. others returns where the consoles of other machines are, such as
// https://10.77.0.2:8443.
func Handler(api http.Handler, others func() []string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		head := w.Header()
		allowed := policy
		for _, one := range others() {
			if !strings.Contains(one, "[") { // a policy can't name addresses of IPv6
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
		case r.Header.Get("Sec-Fetch-Dest") == "empty": // a script of the page
			q := &quiet{ResponseWriter: w, packs: packs(r)}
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
	head.Set("Cache-Control", "no-cache") // browsers ask whether it is still the same, and a newer manager is seen at once
	head.Set("ETag", f.tag)
	head.Set("Vary", "Accept-Encoding")
	if strings.Contains(r.Header.Get("If-None-Match"), f.tag) {
		w.WriteHeader(http.StatusNotModified)
		return
	}
	text := f.text
	if packs(r) {
		head.Set("Content-Encoding", "gzip")
		text = f.packed
	}
	head.Set("Content-Length", strconv.Itoa(len(text)))
	if r.Method == http.MethodGet {
		_, _ = w.Write(text) // who has asked is gone
	}
}

// packs reports whether a browser takes packed answers.
func packs(r *http.Request) bool { return strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") }

// quiet answers a script of the page: with the header that asks for a password browsers would do so in a window of their own. JSON is packed, as lines can
// be slow.
type quiet struct {
	http.ResponseWriter
	packs  bool // the browser takes that
	packed *gzip.Writer
}

func (q *quiet) WriteHeader(status int) {
	head := q.Header()
	head.Del("WWW-Authenticate")
	if q.packs && head.Get("Content-Type") == "application/json" {
		head.Set("Content-Encoding", "gzip")
		head.Del("Content-Length")
		q.packed = gzip.NewWriter(q.ResponseWriter)
	}
	q.ResponseWriter.WriteHeader(status)
}

func (q *quiet) Write(b []byte) (int, error) {
	if q.packed != nil {
		return q.packed.Write(b)
	}
	return q.ResponseWriter.Write(b)
}

func (q *quiet) close() {
	if q.packed != nil {
		_ = q.packed.Close() // who has asked is gone
	}
}

// Unwrap is for http.ResponseController.
func (q *quiet) Unwrap() http.ResponseWriter { return q.ResponseWriter }

// Doorway is the API at its own port. Who opens that in a browser wants the console, which is at another port, or right here if that is 0.
func Doorway(api http.Handler, others func() []string, own, port int) http.Handler {
	page := Handler(api, others)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host, asked, err := net.SplitHostPort(r.Host)
		if err != nil {
			host, asked = strings.Trim(r.Host, "[]"), "443"
		}
		forwarded := asked != strconv.Itoa(own) // and maybe the other port isn't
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

// wantsPage tells browsers from programs.
func wantsPage(r *http.Request) bool {
	return (r.Method == http.MethodGet || r.Method == http.MethodHead) && strings.Contains(r.Header.Get("Accept"), "text/html")
}
