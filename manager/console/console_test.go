package console

import (
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/route/routetest"
	"github.com/quorate/quorate/manager/state"
)

var api = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("WWW-Authenticate", "Basic")
	w.WriteHeader(http.StatusUnauthorized)
	_, _ = io.WriteString(w, "api "+r.URL.Path)
})

func nobody() []string { return nil }

func ask(h http.Handler, target string, headers ...string) *http.Response {
	r, w := httptest.NewRequest(http.MethodGet, target, nil), httptest.NewRecorder()
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	h.ServeHTTP(w, r)
	return w.Result()
}

// TestFiles: every file has a type, they are small enough for a slow line, load nothing from elsewhere, and have no script or style in the page.
func TestFiles(t *testing.T) {
	total := 0
	for name, f := range files() {
		total += len(f.text)
		if f.kind == "" {
			t.Errorf("%s has no type", name)
		}
		if found := regexp.MustCompile(`(src|href)="(https?:)?//|@import|url\(|innerHTML|insertAdjacentHTML|document\.write|\bon[a-z]+="|<style| style="|\beval\(`).Find(f.text); found != nil {
			t.Errorf("%s has %q", name, found)
		}
	}
	if total > 280<<10 {
		t.Errorf("the files have %d bytes, and slow lines take as long", total)
	}
}

var imports = regexp.MustCompile(`(?m)(?:^import .*from |import\()'(\.[^']+)'`)

// TestModules: what a module imports is there, and the page names all that its first picture needs, so that browsers get them at once.
func TestModules(t *testing.T) {
	page, first := string(files()["/"].text), map[string]bool{}
	var follow func(name string)
	follow = func(name string) {
		if first[name] {
			return
		}
		first[name] = true
		for _, found := range imports.FindAllStringSubmatch(string(files()[name].text), -1) {
			if strings.HasPrefix(found[0], "import ") {
				follow(path.Join(path.Dir(name), found[1]))
			}
		}
	}
	for name, f := range files() {
		for _, found := range imports.FindAllStringSubmatch(string(f.text), -1) {
			if to := path.Join(path.Dir(name), found[1]); files()[to] == nil {
				t.Errorf("%s imports %s, which isn't there", name, to)
			}
		}
	}
	follow("/retry.js")
	follow("/app.js")
	follow("/pages/databases.js")
	var named []string
	for _, found := range regexp.MustCompile(`(?:modulepreload" href|src)="([^"]+)"`).FindAllStringSubmatch(page, -1) {
		named = append(named, "/"+found[1])
	}
	for name := range first {
		if !slices.Contains(named, name) {
			t.Errorf("index.html doesn't name %s", name)
		}
	}
	for _, name := range named {
		if !first[name] {
			t.Errorf("index.html names %s, which the first page doesn't need", name)
		}
	}
}

// TestHandler: browsers get the page with what keeps others out, don't get it again, and are asked for no password in a window of their own.
func TestHandler(t *testing.T) {
	h := Handler(api, nobody)
	got := ask(h, "/", "Accept-Encoding", "gzip")
	for name, want := range map[string]string{"Content-Security-Policy": "frame-ancestors 'none'", "X-Content-Type-Options": "nosniff", "Referrer-Policy": "no-referrer", "Content-Encoding": "gzip"} {
		if is := got.Header.Get(name); !strings.Contains(is, want) {
			t.Errorf("%s: %q, want %s", name, is, want)
		}
	}
	others := func() []string { return []string{"https://10.77.0.2:8443", "https://[fd00::1]:8443"} }
	if is := ask(Handler(api, others), "/").Header.Get("Content-Security-Policy"); !strings.HasSuffix(is, "connect-src 'self' https://10.77.0.2:8443") {
		t.Errorf("a page may ask other machines whether they answer: %s", is)
	}
	if again := ask(h, "/", "If-None-Match", got.Header.Get("ETag")); again.StatusCode != http.StatusNotModified {
		t.Errorf("the same again: %d", again.StatusCode)
	}
	if got := ask(h, "/v1/bdbs", "Sec-Fetch-Dest", "empty"); got.Header.Get("WWW-Authenticate") != "" || got.StatusCode != http.StatusUnauthorized {
		t.Errorf("a script is answered %d %v", got.StatusCode, got.Header)
	}
	json := Handler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusOK)
		_, _ = io.WriteString(w, `{"name":"db-1"}`)
	}), nobody)
	if got := ask(json, "/v1/bdbs", "Sec-Fetch-Dest", "empty", "Accept-Encoding", "gzip"); got.Header.Get("Content-Encoding") != "gzip" {
		t.Errorf("JSON has the headers %v", got.Header)
	} else if z, err := gzip.NewReader(got.Body); err != nil {
		t.Error(err)
	} else if text, err := io.ReadAll(z); err != nil || string(text) != `{"name":"db-1"}` {
		t.Errorf("JSON is %s, %v", text, err)
	}
	if got := ask(h, "/v1/bdbs"); got.Header.Get("WWW-Authenticate") == "" {
		t.Error("a program isn't told how to log in")
	}
}

// TestDoorway: who opens the API in a browser gets to the console, also where another port leads there, and programs never do.
func TestDoorway(t *testing.T) {
	for _, one := range []struct {
		port         int
		target, kind string
		status       int
		want         string
	}{
		{8443, "https://a.example:9443/", "text/html", 307, "https://a.example:8443/"},
		{8443, "https://[fd00::1]:9443/", "text/html", 307, "https://[fd00::1]:8443/"},
		{8443, "https://localhost:19443/", "text/html", 200, "<!doctype html>"},
		{8443, "https://localhost:19443/app.js", "*/*", 200, "import {get, onStranger} from './api.js'"},
		{0, "https://a.example:9443/", "text/html", 200, "<!doctype html>"},
		{0, "https://a.example:9443/v1/bdbs", "*/*", 401, "api /v1/bdbs"},
		{8443, "https://a.example:9443/", "*/*", 401, "api /"},
		{8443, "https://a.example:9443/v1/bdbs", "text/html", 401, "api /v1/bdbs"},
	} {
		got := ask(Doorway(api, nobody, 9443, one.port), one.target, "Accept", one.kind)
		body, err := io.ReadAll(got.Body)
		if err != nil {
			t.Fatal(err)
		}
		if text := got.Header.Get("Location") + string(body); got.StatusCode != one.status || !strings.Contains(text, one.want) {
			t.Errorf("%s for %s: %d %.200s, want %d %s", one.target, one.kind, got.StatusCode, text, one.status, one.want)
		}
	}
}

// TestSelf: a page knows what its user may do, and with which databases.
func TestSelf(t *testing.T) {
	s := state.New("id", "cluster.local", time.Unix(0, 0))
	got, err := routetest.Ask(t, Routes(), s, access.DBViewer, "GET /v1/users/self", "")
	if err != nil || !strings.Contains(got, `"view_all_bdbs_info":true`) || strings.Contains(got, "create_bdb") {
		t.Errorf("%s, %v", got, err)
	}
	who := &access.Principal{How: access.Password, Grants: []access.Grant{{Role: access.DBMember, Databases: []int{3}}, {Role: access.DBMember, Databases: []int{3, 2}}, {Role: access.DBViewer}}}
	rights := rightsOf(who)
	if one, ok := rights[access.UpdateDatabase].([]int); !ok || !slices.Equal(one, []int{2, 3}) {
		t.Errorf("changes %v", rights[access.UpdateDatabase])
	}
	if rights[access.ViewDatabases] != true {
		t.Errorf("sees %v", rights[access.ViewDatabases])
	}
}

// TestListener: who forgets https:// is led there, and others notice nothing.
func TestListener(t *testing.T) {
	server := httptest.NewUnstartedServer(Handler(api, nobody))
	server.Listener = Listener(server.Listener)
	server.StartTLS()
	defer server.Close()
	client := server.Client()
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	for from, want := range map[string]string{strings.Replace(server.URL, "https:", "http:", 1) + "/?a=b": server.URL + "/?a=b", server.URL + "/": ""} {
		got, err := client.Get(from)
		if err != nil {
			t.Fatal(err)
		}
		_ = got.Body.Close()
		if is := got.Header.Get("Location"); is != want {
			t.Errorf("%s leads to %q, want %q", from, is, want)
		}
	}
}
