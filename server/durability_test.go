package server

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
)

// configured loads a configuration file with these lines, and a log to read.
func configured(t *testing.T, lines string) (*config.Config, hclog.Logger, *bytes.Buffer) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "redis.conf")
	if err := os.WriteFile(path, []byte(lines), 0o600); err != nil {
		t.Fatal(err)
	}
	cfg, err := config.Load(config.Invocation{File: path}, nil, config.Options{Version: "x"})
	if err != nil {
		t.Fatal(err)
	}
	log := &bytes.Buffer{}
	return cfg, hclog.New(&hclog.LoggerOptions{Output: log}), log
}

// votersIn returns how many nodes would vote by a configuration.
func votersIn(cfg *config.Config) func() int {
	return func() int {
		if cfg.Current().Several() {
			return 3
		}
		return 1
	}
}

func TestPromise(t *testing.T) {
	for lines, want := range map[string]string{
		"":                                       "[INFO]  Acknowledged writes are on the disk: neither a crash nor a power failure loses them",
		"cluster-enabled yes":                    "[INFO]  Acknowledged writes are on the disks of a majority: ",
		"appendfsync always\nappendfsync no":     "[WARN]  With appendfsync no, a power failure loses the acknowledged writes that ",
		"# x\n\nappendfsync everysec\nport 7000": "To prevent that: write 'appendfsync always' in line 3 of ",
		"cluster-enabled yes\nappendfsync everysec":      "a power failure of a majority loses about the last second",
		"appendfsync everysec\nquorate-log-store boltdb": "[INFO]  Acknowledged writes are on the disk",
	} {
		cfg, log, out := configured(t, lines+"\n")
		reportDurability(cfg, votersIn(cfg), log)
		if got := out.String(); !strings.Contains(got, want) || strings.Count(got, "\n") != 1 {
			t.Errorf("%q: %s", lines, got)
		}
	}
	cfg, log, out := configured(t, "port 7000\n")
	cfg.OnApply(func(_, _ *config.Settings) error { return nil }, "appendfsync")
	reportDurability(cfg, votersIn(cfg), log)
	for _, c := range [][2]string{{"everysec", "To prevent that: CONFIG SET appendfsync always\n"}, {"always", "neither a crash nor"}} {
		out.Reset()
		if err := cfg.Set([]string{"appendfsync", c[0]}, true); err != nil {
			t.Fatal(err)
		}
		if got := out.String(); !strings.Contains(got, c[1]) {
			t.Errorf("CONFIG SET appendfsync %s: %q", c[0], got)
		}
	}
}
