package keep

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/tool/backup/place"
)

func TestNeedless(t *testing.T) {
	now := time.Now()
	var files []place.File
	add := func(kind archive.Kind, group uint32, index, term uint64, ago int) string {
		name := archive.File{Kind: kind, Group: group, Index: index, Node: "a", Term: term}.Name()
		files = append(files, place.File{Name: name, Changed: now.AddDate(0, 0, -ago)})
		return name
	}
	oldBase, oldLog, older := add(archive.Base, 1, 100, 1, 9), add(archive.Log, 1, 101, 1, 9), add(archive.Log, 1, 150, 1, 8)
	deposed := add(archive.Log, 1, 190, 1, 2)
	add(archive.Log, 1, 190, 2, 7) // has what is behind the base
	add(archive.Base, 1, 200, 2, 8)
	add(archive.Log, 1, 300, 2, 3)
	add(archive.Base, 1, 320, 2, 3)
	add(archive.Log, 1, 330, 2, 0)
	add(archive.Base, 2, 1, 1, 99)
	files = append(files, place.File{Name: archive.AboutName, Changed: now.AddDate(-1, 0, 0)}, place.File{Name: "monday.rdb", Changed: now.AddDate(-1, 0, 0)},
		place.File{Name: "." + oldLog + ".partial-1", Changed: now.AddDate(0, 0, -9)}, place.File{Name: "." + oldLog + ".partial-2", Changed: now})
	got := expiredFiles(1, files, now.AddDate(0, 0, -7).Add(time.Hour))
	slices.Sort(got)
	want := []string{oldBase, oldLog, older, "." + oldLog + ".partial-1"}
	if slices.Sort(want); !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	if slices.Contains(got, deposed) {
		t.Error("moments of a leader that was replaced two days ago are gone")
	}
	if got := expiredFiles(1, files, now.AddDate(0, 0, -20)); len(got) > 0 {
		t.Errorf("there is no base so old, and these go: %q", got)
	}
}

func TestDeserted(t *testing.T) {
	now := time.Now()
	var files []place.File
	add := func(group uint32, ago int) string {
		name := archive.File{Kind: archive.Log, Group: group, Index: uint64(ago), Node: "a", Term: 1}.Name()
		files = append(files, place.File{Name: name, Changed: now.AddDate(0, 0, -ago)})
		return name
	}
	add(1, 30)
	add(2, 30)
	add(2, 3)
	want := []string{add(3, 30), add(3, 20)}
	if got := removedShardFiles(func(group uint32) bool { return group == 1 }, files, now.AddDate(0, 0, -7)); !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

// TestExpiryNeedsClaim checks that another server's files never expire, and that a server's own
// files expire as soon as it has claimed the archive.
func TestExpiryNeedsClaim(t *testing.T) {
	dir, r := t.TempDir(), &replica{history: &history{}}
	r.add(1, 2)
	target := &Target{Place: at(t, dir), Keep: time.Hour}
	server := Server{About: archive.About{Server: "owner"}}
	if err := claim(t.Context(), target.Place, nil, server); err != nil {
		t.Fatal(err)
	}
	add := func(kind archive.Kind, index uint64, age time.Duration) string {
		path := filepath.Join(dir, archive.File{Kind: kind, Group: 3, Index: index, Node: "a", Term: 1}.Name())
		if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Chtimes(path, time.Time{}, time.Now().Add(-age))); err != nil {
			t.Fatal(err)
		}
		return path
	}
	oldest := add(archive.Base, 1, 9*time.Hour)
	add(archive.Base, 2, 8*time.Hour)
	add(archive.Log, 1, 0)
	l := &leader{o: &Options{Server: func() (Server, bool) { return server, true }}, t: target, g: r, term: 2,
		bases: bases{t: target, g: r, exists: func(uint32) bool { return true }, log: hclog.NewNullLogger(), poll: time.Millisecond}}
	server.Server = "another"
	if err := l.begin(t.Context()); !errors.Is(err, ErrForeign) {
		t.Fatalf("got %v, want ErrForeign", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	l.bases.run(ctx, func(err error) {
		_, gone := os.Stat(oldest)
		owns := server.Server == "owner"
		if err != nil || (gone != nil) != owns {
			t.Fatalf("server %q: error %v, oldest base deleted: %v", server.Server, err, gone != nil)
		}
		if server.Server = "owner"; owns {
			cancel()
		} else if err := l.begin(ctx); err != nil {
			t.Fatal(err)
		}
	})
}

func TestPartialFileOfUnknownAge(t *testing.T) {
	name := "." + archive.File{Kind: archive.Base, Group: 1, Index: 1, Node: "a", Term: 1}.Name() + ".partial-1"
	if got := expiredFiles(1, []place.File{{Name: name}}, time.Now()); len(got) > 0 {
		t.Errorf("a file without a modification time has expired: %q", got)
	}
}
