package archive

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// TestMissedChange restarts a node that has missed a change of location while it cannot use the new
// one. It must report an error, and recover without another change.
func TestMissedChange(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Loopback: true, Args: []string{"--quorate-archive", t.TempDir()}})
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	miss := func(location string) {
		t.Helper()
		must(c.Terminate(2))
		eventually(t, "the location changes", func() error {
			_, err := ask(c.Addr(0), "CONFIG", "SET", "quorate-archive", location)
			return err
		})
		awaitField(t, c.Addr(0), "place", "s3://")
	}
	awaitField(t, c.Addr(2), "last_write_status", "ok")

	location, away := startStore(t)
	miss(location)
	away.Store(true)
	must(c.Restart(2))
	awaitField(t, c.Addr(2), "place", "s3://")
	away.Store(false)
	awaitField(t, c.Addr(2), "last_write_status", "ok")

	location, _ = startStore(t)
	miss(location)
	file := strings.TrimPrefix(location, "@")
	awaitField(t, c.Addr(0), "last_write_status", "ok")
	must(os.Rename(file, file+".away"))
	must(c.Restart(2))
	awaitField(t, c.Addr(2), "last_write_status", "err")
	must(os.Rename(file+".away", file))
	awaitField(t, c.Addr(2), "last_write_status", "ok")
}

// TestSlowLocation expects CONFIG SET to accept a location whose test takes several seconds, and
// other changes not to wait for that.
func TestSlowLocation(t *testing.T) {
	t.Parallel()
	location, _ := startStore(t)
	text, err := os.ReadFile(location[1:])
	if err != nil {
		t.Fatal(err)
	}
	bucket, endpoint, _ := strings.Cut(strings.TrimSpace(string(text)), "endpoint=")
	store, err := url.Parse(endpoint)
	if err != nil {
		t.Fatal(err)
	}
	proxy, probing := httputil.NewSingleHostReverseProxy(store), make(chan struct{})
	begun := sync.OnceFunc(func() { close(probing) })
	slow := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		begun()
		time.Sleep(700 * time.Millisecond)
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(slow.Close)
	if err := os.WriteFile(location[1:], []byte(bucket+"endpoint="+slow.URL), 0o600); err != nil {
		t.Fatal(err)
	}
	c := harness.New(t, harness.Options{Kind: harness.Quorate{}, Nodes: 1})
	result := make(chan string, 1)
	// Ends with the reply, which the test waits for.
	go func() {
		r, _ := wire.Once(t.Context(), c.Addr(0), patience, "CONFIG", "SET", "quorate-archive", location)
		result <- string(r.Str)
	}()
	select {
	case <-probing:
	case reply := <-result:
		t.Fatalf("the location was not tested: %q", reply)
	}
	if reply, err := ask(c.Addr(0), "CONFIG", "SET", "maxmemory", "1gb"); reply != "OK" || len(result) > 0 {
		t.Errorf("another change failed or has waited: %q, %v", reply, err)
	}
	if reply := <-result; reply != "OK" {
		t.Errorf("got %q", reply)
	}
}
