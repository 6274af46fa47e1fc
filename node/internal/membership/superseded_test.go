package membership

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/rules"
)

// TestUnreadableMarker checks that only deleting the marker file makes a superseded node serve.
func TestUnreadableMarker(t *testing.T) {
	t.Parallel()
	for name, create := range map[string]func(path string) error{
		"truncated":  func(path string) error { return os.WriteFile(path, []byte(`{"clu`), 0o600) },
		"read error": func(path string) error { return os.Mkdir(path, 0o700) },
	} {
		n, _ := testCore(t, clusterMode, testMap(t, 1, 1, rules.Newest))
		must(t, create(filepath.Join(n.Options.Dir, datadir.DisplacedFile)))
		r := Replacement{n: n}
		r.RegisterServices()
		if got := r.Refusal(); !strings.Contains(got, datadir.DisplacedFile) {
			t.Errorf("%s: got the refusal %q, want one that names the file", name, got)
		}
	}
}
