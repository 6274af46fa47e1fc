package place

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// googleStore is what the API's description says about the requests that are used here.
type googleStore struct {
	mu      sync.Mutex
	files   map[string][]byte
	uploads map[string][]byte // by their URLs' queries
}

// startGCS returns the URL of a bucket, for which a service account logs in.
func startGCS(t *testing.T) (string, *breaking) {
	t.Helper()
	g := &googleStore{files: map[string][]byte{}, uploads: map[string][]byte{}}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /token", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"access_token":"pass","token_type":"Bearer","expires_in":3600}`)
	})
	mux.HandleFunc("POST /upload/storage/v1/b/backups/o", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Location", "http://"+r.Host+"/session?id="+rand.Text()+"&"+r.URL.RawQuery)
	})
	mux.HandleFunc("PUT /session", g.take)
	mux.HandleFunc("DELETE /session", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(499) })
	mux.HandleFunc("GET /storage/v1/b/backups/o", g.list)
	mux.HandleFunc("GET /storage/v1/b/backups/o/{name}", func(w http.ResponseWriter, r *http.Request) {
		g.mu.Lock()
		b, found := g.files[r.PathValue("name")]
		g.mu.Unlock()
		if !found {
			http.Error(w, `{"error":{"message":"No such object"}}`, http.StatusNotFound)
			return
		}
		if _, err := fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-", new(int)); err == nil {
			w.WriteHeader(g.part(w, r, b))
		}
		at, _ := strconv.Atoi(strings.Trim(r.Header.Get("Range"), "bytes=-"))
		_, _ = w.Write(b[at:]) // the client may be gone
	})
	mux.HandleFunc("DELETE /storage/v1/b/backups/o/{name}", func(w http.ResponseWriter, r *http.Request) {
		g.mu.Lock()
		defer g.mu.Unlock()
		if _, found := g.files[r.PathValue("name")]; !found {
			// Google names the bucket and the object, and either name may contain the word "bucket".
			http.Error(w, `{"error":{"message":"No such object: acme-bucket/x"}}`, http.StatusNotFound)
		}
		delete(g.files, r.PathValue("name"))
	})
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/token" && r.Header.Get("Authorization") != "Bearer pass" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		mux.ServeHTTP(w, r)
	}))
	l := listen(t)
	s.Listener.Close()
	s.Listener = l
	s.Start()
	t.Cleanup(s.Close)
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	account, _ := json.Marshal(map[string]string{"type": "service_account", "client_email": "ann@x", "token_uri": s.URL + "/token", // strings
		"private_key": string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}))})
	file := filepath.Join(t.TempDir(), "account.json")
	if err := os.WriteFile(file, account, 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("GOOGLE_APPLICATION_CREDENTIALS", file)
	t.Setenv("STORAGE_EMULATOR_HOST", "")
	return "gs://backups/of/monday?endpoint=" + s.URL, l
}

func (g *googleStore) part(w http.ResponseWriter, r *http.Request, b []byte) int {
	w.Header().Set("Content-Range", fmt.Sprintf("bytes %s%d/%d", strings.TrimPrefix(r.Header.Get("Range"), "bytes="), len(b)-1, len(b)))
	return http.StatusPartialContent
}

// take takes a part of an upload; what has come of one that breaks off stays.
func (g *googleStore) take(w http.ResponseWriter, r *http.Request) {
	name, id := r.URL.Query().Get("name"), r.URL.RawQuery
	part, _ := io.ReadAll(r.Body) // it may break
	g.mu.Lock()
	defer g.mu.Unlock()
	which, total, _ := strings.Cut(strings.TrimPrefix(r.Header.Get("Content-Range"), "bytes "), "/")
	if first, _, found := strings.Cut(which, "-"); found {
		if at, err := strconv.Atoi(first); err != nil || at != len(g.uploads[id]) {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		g.uploads[id] = append(g.uploads[id], part...)
	}
	have := len(g.uploads[id])
	if total == strconv.Itoa(have) {
		g.files[name] = g.uploads[id]
		delete(g.uploads, id)
		return
	}
	if have > 0 {
		w.Header().Set("Range", fmt.Sprintf("bytes=0-%d", have-1))
	}
	w.WriteHeader(http.StatusPermanentRedirect)
}

// list answers in pages of two.
func (g *googleStore) list(w http.ResponseWriter, r *http.Request) {
	g.mu.Lock()
	defer g.mu.Unlock()
	var page struct {
		Items         []map[string]string `json:"items"`
		Prefixes      []string            `json:"prefixes"`
		NextPageToken string              `json:"nextPageToken,omitempty"`
	}
	names := entries(g.files, r.FormValue("prefix"), r.FormValue("pageToken"))
	if len(names) > 2 {
		names, page.NextPageToken = names[:2], names[1]
	}
	for _, name := range names {
		if strings.HasSuffix(name, "/") {
			page.Prefixes = append(page.Prefixes, name)
		} else {
			page.Items = append(page.Items, map[string]string{"name": name, "size": strconv.Itoa(len(g.files[name])), "updated": time.Now().Format(time.RFC3339)})
		}
	}
	_ = json.NewEncoder(w).Encode(page) // the client may be gone
}
