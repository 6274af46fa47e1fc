package place

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// swiftStore does what the API's description says about the requests that are used here.
type swiftStore struct {
	mu    sync.Mutex
	files map[string][]byte    // lists of segments have those as they came
	lists map[string][]segment // of files that are such lists
}

// startSwift returns the URL of a container, for which a user logs in.
func startSwift(t *testing.T) (string, *breaking) {
	t.Helper()
	store := &swiftStore{files: map[string][]byte{}, lists: map[string][]segment{}}
	s := httptest.NewUnstartedServer(store)
	l := listen(t)
	s.Listener.Close()
	s.Listener = l
	s.Start()
	t.Cleanup(s.Close)
	return "swift://ann:hush%2Fhush@backups/of/monday?auth_url=" + s.URL + "/auth/v1.0", l
}

func (s *swiftStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return // the connection broke
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	name, inside := strings.CutPrefix(r.URL.Path, "/v1/ann/backups/")
	file, there := s.files[name]
	list, large := s.lists[name]
	what := r.FormValue("multipart-manifest")
	switch {
	case r.URL.Path == "/auth/v1.0" && r.Header.Get("X-Auth-User") == "ann" && r.Header.Get("X-Auth-Key") == "hush/hush":
		w.Header().Set("X-Storage-Url", "http://"+r.Host+"/v1/ann")
		w.Header().Set("X-Auth-Token", "pass")
	case r.Header.Get("X-Auth-Token") != "pass":
		w.WriteHeader(http.StatusUnauthorized)
	case !inside && r.URL.Path == "/v1/ann/backups":
		s.list(w, r)
	case r.Method == http.MethodPut:
		s.put(w, r, name, body)
	case !there:
		w.WriteHeader(http.StatusNotFound)
	case r.Method == http.MethodDelete && what == "delete":
		s.delete(name)
		fmt.Fprint(w, `{"Response Status":"200 OK"}`)
	case r.Method == http.MethodDelete:
		delete(s.files, name)
		delete(s.lists, name)
		w.WriteHeader(http.StatusNoContent)
	case what == "get":
		var all []map[string]any
		for _, l := range list {
			all = append(all, map[string]any{"name": "/" + l.Path, "bytes": l.Size})
		}
		_ = json.NewEncoder(w).Encode(all) // the client may be gone
	default:
		if large {
			w.Header().Set("X-Static-Large-Object", "True")
		}
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
		http.ServeContent(w, r, "", time.Time{}, strings.NewReader(string(file)))
	}
}

func (s *swiftStore) put(w http.ResponseWriter, r *http.Request, name string, body []byte) {
	delete(s.lists, name)
	if r.FormValue("multipart-manifest") != "put" {
		if r.Header.Get("Etag") != etag(body) {
			w.WriteHeader(http.StatusUnprocessableEntity)
			return
		}
		s.files[name] = body
		w.WriteHeader(http.StatusCreated)
		return
	}
	var list []segment
	whole := []byte{}
	if json.Unmarshal(body, &list) != nil || len(list) > maxSegments {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	for _, l := range list {
		part, there := s.files[strings.TrimPrefix(l.Path, "backups/")]
		if !there || int64(len(part)) != l.Size || l.Etag != "" && l.Etag != etag(part) {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		whole = append(whole, part...)
	}
	s.files[name], s.lists[name] = whole, list
	w.WriteHeader(http.StatusCreated)
}

func (s *swiftStore) delete(name string) {
	for _, l := range s.lists[name] {
		s.delete(strings.TrimPrefix(l.Path, "backups/"))
	}
	delete(s.files, name)
	delete(s.lists, name)
}

func (s *swiftStore) list(w io.Writer, r *http.Request) {
	all := []map[string]any{}
	names := entries(s.files, r.FormValue("prefix"), r.FormValue("marker"))
	if r.FormValue("delimiter") == "" {
		names = slices.DeleteFunc(slices.Sorted(maps.Keys(s.files)), func(name string) bool { return name <= r.FormValue("marker") })
	}
	for _, name := range names {
		if strings.HasSuffix(name, "/") {
			all = append(all, map[string]any{"subdir": name})
			continue
		}
		entry := map[string]any{"name": name, "bytes": len(s.files[name]), "last_modified": time.Now().UTC().Format("2006-01-02T15:04:05.000000")}
		if s.lists[name] != nil {
			entry["slo_etag"], entry["bytes"] = "x", 17 // some releases have the size of the list there
		}
		all = append(all, entry)
	}
	_ = json.NewEncoder(w).Encode(all) // the client may be gone
}

// TestSwiftSegments: what a large file was made of goes with it, and when it is replaced.
func TestSwiftSegments(t *testing.T) {
	smallPieces(t)
	text, _ := startSwift(t)
	p := open(t, text)
	in := p.store.(*swiftContainer)
	count := func() int {
		all, err := in.c.ObjectsAll(t.Context(), in.container, nil)
		if err != nil {
			t.Fatal(err)
		}
		return len(all)
	}
	for _, pieces := range []int{3, 1, maxSegments + 2} {
		before := firstPiece
		if pieces > maxSegments {
			firstPiece = 16
		}
		write(t, p, "x", content(pieces*firstPiece))
		firstPiece = before
		if got := len(read(t, p, "x", 0)); got == 0 {
			t.Error("it is empty")
		}
	}
	if n := count(); n != maxSegments+2+1+1 { // a list in between, and the file
		t.Errorf("there are %d objects", n)
	}
	if err := p.Remove(t.Context(), "x"); err != nil || count() != 0 {
		t.Errorf("%v: %d are left", err, count())
	}
}
