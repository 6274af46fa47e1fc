package storage

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/node/datadir"
)

// placed is a simulated server with its data directory.
type placed struct {
	t    *testing.T
	dir  string
	port int
	*Place
}

func startAt(t *testing.T, dir string, port int, master string) placed {
	t.Helper()
	p, err := FindPlace(context.Background(), dir, Server{port, master}, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	if p.Lock == nil {
		if p.Lock, err = datadir.LockDir(p.Dir); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := datadir.LoadIdentity(p.Dir, "plain", hclog.NewNullLogger()); err != nil {
		t.Fatal(err)
	}
	return placed{t, dir, port, p}
}

func (p placed) has(suffix string) placed {
	p.t.Helper()
	if want := p.dir + suffix; p.Dir != want {
		p.t.Errorf("the server on port %d has its data in %s, want %s", p.port, p.Dir, want)
	}
	return p
}

// crash stops a server without a graceful shutdown.
func (p placed) crash() { p.Lock.Close() }

func TestPlace(t *testing.T) {
	t.Parallel()
	const master = "127.0.0.1 6379"
	for name, run := range map[string]func(t *testing.T, dir string){
		"a port that changes": func(t *testing.T, dir string) {
			startAt(t, dir, 6379, "").has("").crash()
			startAt(t, dir, 7000, "").has("").crash()
			startAt(t, dir, 6379, "").has("").crash()
		},
		"the master first": func(t *testing.T, dir string) {
			a, b := startAt(t, dir, 6379, "").has(""), startAt(t, dir, 6380, master).has("-6380")
			a.crash()
			b.crash()
			startAt(t, dir, 6380, master).has("-6380").crash()
			startAt(t, dir, 6379, "").has("").crash()
		},
		"the master first, and it is down": func(t *testing.T, dir string) {
			startAt(t, dir, 6379, "").has("").crash()
			startAt(t, dir, 6380, master).has("-6380").crash()
			startAt(t, dir, 6381, "localhost 6380").has("-6381").crash()
			startAt(t, dir, 6379, "").has("").crash()
		},
		"the replica first": func(t *testing.T, dir string) {
			b, a := startAt(t, dir, 6380, master).has(""), startAt(t, dir, 6379, "").has("-6379")
			a.crash()
			b.crash()
			startAt(t, dir, 6379, "").has("-6379").crash()
			startAt(t, dir, 6380, master).has("").crash()
		},
		"the replica first, and it is down": func(t *testing.T, dir string) {
			startAt(t, dir, 6380, master).has("").crash()
			startAt(t, dir, 6379, "").has("-6379").crash()
			startAt(t, dir, 6380, master).has("").crash()
		},
		"moved in, and the old server's port taken over": func(t *testing.T, dir string) {
			b := startAt(t, dir, 6380, master).has("")
			if err := b.Follows(""); err != nil {
				t.Fatal(err)
			}
			b.crash()
			startAt(t, dir, 6379, master).has("").crash()
			startAt(t, dir, 6380, master).has("").crash()
		},
		"data of a release that writes no port": func(t *testing.T, dir string) {
			old, err := datadir.LockDir(dir)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := datadir.LoadIdentity(dir, "plain", hclog.NewNullLogger()); err != nil {
				t.Fatal(err)
			}
			if err := os.Chtimes(old.Name(), time.Time{}, time.Now().Add(-time.Minute)); err != nil {
				t.Fatal(err)
			}
			p, err := FindPlace(context.Background(), dir, Server{7000, ""}, hclog.NewNullLogger())
			if err != nil || p.Dir != dir || p.Lock != nil {
				t.Fatalf("while it runs: %+v, %v", p, err) // Opening it is refused.
			}
			old.Close()
			startAt(t, dir, 7000, master).has("").crash()
			startAt(t, dir, 6379, "").has("").crash()
		},
		"data that another server has taken over": func(t *testing.T, dir string) {
			startAt(t, dir, 6379, "").has("").crash()
			b := startAt(t, dir, 7000, "").has("")
			defer b.crash()
			if p, err := FindPlace(context.Background(), dir, Server{6379, ""}, hclog.NewNullLogger()); err == nil || !strings.Contains(err.Error(), "port 7000") {
				t.Fatalf("%+v, %v", p, err)
			}
		},
		"a server that stops": func(t *testing.T, dir string) {
			a := startAt(t, dir, 6379, "").has("")
			if err := a.Leaves(); err != nil {
				t.Fatal(err)
			}
			time.AfterFunc(50*time.Millisecond, a.crash)
			startAt(t, dir, 7000, "").has("").crash()
		},
		"a start that fails": func(t *testing.T, dir string) {
			p, err := FindPlace(context.Background(), dir, Server{6379, ""}, hclog.NewNullLogger())
			if err != nil {
				t.Fatal(err)
			}
			p.Close()
			if left, err := os.ReadDir(filepath.Dir(dir)); err != nil || len(left) > 0 {
				t.Errorf("left: %v, %v", left, err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) { run(t, filepath.Join(t.TempDir(), "quorate-data")) })
	}
}
