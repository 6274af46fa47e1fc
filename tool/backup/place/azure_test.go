package place

import (
	"encoding/xml"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// azureStore does what the API's description says about the requests that are used here.
type azureStore struct {
	login  *azureLogin
	mu     sync.Mutex
	files  map[string][]byte // by their paths
	blocks map[string][]byte // by those and their ids
}

// startAzure returns the URL of a container, for which requests have to be signed.
func startAzure(t *testing.T) (string, *breaking) {
	t.Helper()
	store := &azureStore{login: &azureLogin{account: "ann", key: []byte("hush-hush")}, files: map[string][]byte{}, blocks: map[string][]byte{}}
	s := httptest.NewUnstartedServer(store)
	l := listen(t)
	s.Listener.Close()
	s.Listener = l
	s.Start()
	t.Cleanup(s.Close)
	t.Setenv("AZURE_STORAGE_ACCOUNT", "ann")
	t.Setenv("AZURE_STORAGE_KEY", "aHVzaC1odXNo")
	return "az://backups/of/monday?endpoint=" + s.URL, l
}

func (s *azureStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	content, err := io.ReadAll(r.Body)
	if err != nil {
		return // the connection broke
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	name, found := strings.CutPrefix(r.URL.Path, "/backups/")
	file, there := s.files[name]
	switch what := r.FormValue("comp"); {
	case r.Header.Get("Authorization") != "SharedKey ann:"+s.login.sign(r):
		w.WriteHeader(http.StatusForbidden)
	case what == "list" && !found:
		s.list(w, r.FormValue("prefix"), r.FormValue("marker"))
	case what == "block":
		s.blocks[name+r.FormValue("blockid")] = content
	case what == "blocklist":
		var list struct{ Latest []string }
		if err := xml.Unmarshal(content, &list); err != nil {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		file = nil
		for _, id := range list.Latest {
			file = append(file, s.blocks[name+id]...)
		}
		s.files[name] = file
	case !there:
		w.Header().Set("X-Ms-Error-Code", "BlobNotFound")
		w.WriteHeader(http.StatusNotFound)
	case r.Method == http.MethodDelete:
		delete(s.files, name)
	default:
		http.ServeContent(w, r, "", time.Time{}, strings.NewReader(string(file)))
	}
}

// list answers with one file or directory at a time.
func (s *azureStore) list(w io.Writer, prefix, after string) {
	type blob struct {
		Name    string
		Size    int    `xml:"Properties>Content-Length"`
		Changed string `xml:"Properties>Last-Modified"`
	}
	var page struct {
		XMLName    xml.Name `xml:"EnumerationResults"`
		Blobs      []blob   `xml:"Blobs>Blob"`
		Prefixes   []blob   `xml:"Blobs>BlobPrefix"`
		NextMarker string
	}
	names := entries(s.files, prefix, after)
	if len(names) > 0 && strings.HasSuffix(names[0], "/") {
		page.Prefixes = []blob{{Name: names[0]}}
	} else if len(names) > 0 {
		page.Blobs = []blob{{names[0], len(s.files[names[0]]), time.Now().UTC().Format(http.TimeFormat)}}
	}
	if len(names) > 1 {
		page.NextMarker = names[0]
	}
	text, _ := xml.Marshal(page) // names and numbers
	_, _ = w.Write(text)         // the client may be gone
}

// entries returns what a store lists with / as the delimiter: files, and directories with a slash behind them, in their order.
func entries(files map[string][]byte, prefix, after string) (all []string) {
	for name := range files {
		rest, found := strings.CutPrefix(name, prefix)
		if dir, _, inside := strings.Cut(rest, "/"); inside {
			name = prefix + dir + "/"
		}
		if found && name > after && !slices.Contains(all, name) {
			all = append(all, name)
		}
	}
	slices.Sort(all)
	return all
}

// TestAzureSign: what is signed has the form that the API's description gives. The value was calculated elsewhere.
func TestAzureSign(t *testing.T) {
	l := &azureLogin{account: "devstoreaccount1", key: []byte("hush-hush")}
	r := httptest.NewRequest(http.MethodGet, "http://127.0.0.1:1/devstoreaccount1/backups/a%20b?restype=container&comp=list", nil)
	r.Header.Set("Range", "bytes=5-")
	r.Header.Set("X-Ms-Version", "2021-12-02")
	r.Header.Set("X-Ms-Date", "Wed, 23 Dec 2026 05:00:00 GMT")
	if got, want := l.sign(r), "jl5JsldLOuhifiihSUbpbtz/04UuLip4Qf2hIH/IBOM="; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

func TestAzureConcurrentUploads(t *testing.T) {
	text, _ := startAzure(t)
	p := open(t, text)
	var uploads []upload
	for _, data := range []string{"one", "two"} {
		up, err := p.store.begin("file")
		if err == nil {
			err = up.put(t.Context(), piece{bytes: []byte(data)})
		}
		if err != nil {
			t.Fatal(err)
		}
		uploads = append(uploads, up)
	}
	if err := uploads[0].finish(t.Context(), 3); err != nil {
		t.Fatal(err)
	}
	if got := read(t, p, "file", 0); string(got) != "one" {
		t.Errorf("the first upload committed %q", got)
	}
}
