package archive

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/test/harness"
)

// TestPlace: CONFIG SET refuses a place that can't have the archive, and says why. A server that starts does without.
func TestPlace(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file, foreign, own := filepath.Join(dir, "file"), filepath.Join(dir, "foreign"), filepath.Join(dir, "own")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(foreign, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(foreign, archive.AboutName), []byte(`{"format":1,"server":"another"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	c := harness.New(t, harness.Options{Kind: harness.Quorate{}, Nodes: 1, Args: []string{"--quorate-archive", foreign}})
	state := func(field, want string) {
		t.Helper()
		eventually(t, field+":"+want, func() error {
			text, err := ask(c.Addr(0), "INFO", "persistence")
			if err == nil && !strings.Contains(text, "\nquorate_archive_"+field+":"+want) {
				err = fmt.Errorf("%s", text)
			}
			return err
		})
	}
	state("last_error", "the log archive at that location belongs to another server")
	for place, why := range map[string]string{
		filepath.Join(file, "x"): "not a directory",
		foreign:                  "",
		"gopher://host/x":        "unsupported backup location",
		"sftp://ann:hush@host/x": "@FILE",
	} {
		text, err := ask(c.Addr(0), "CONFIG", "SET", "quorate-archive", place)
		if said := fmt.Sprint(err) + text; why != "" && !strings.Contains(said, why) || strings.Contains(said, "hush") {
			t.Errorf("%s: %s", place, said)
		}
	}
	if text, err := ask(c.Addr(0), "CONFIG", "SET", "quorate-archive", own); text != "OK" {
		t.Fatal(text, err)
	}
	if text, err := ask(c.Addr(0), "CONFIG", "SET", "quorate-archive", foreign); text == "OK" || !strings.Contains(fmt.Sprint(err)+text, "another server") {
		t.Error(text, err)
	}
	state("place", own)
	if text, err := ask(c.Addr(0), "SET", "key:0:0.", "v"); text != "OK" {
		t.Fatal(text, err)
	}
	if err := c.Terminate(0); err != nil { // what was written last is sent before it ends
		t.Fatal(err)
	}
	found, moments, err := read(own, 1)
	if err != nil {
		t.Fatal(err)
	}
	last := uint64(0)
	for _, e := range found {
		if strings.Contains(string(e.Data), "key:0:0.") {
			last = e.Index
		}
	}
	if last == 0 || moments[len(moments)-1].Index < last {
		t.Errorf("the last write isn't there: entry %d, %+v", last, moments)
	}
}
