package process

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
)

func TestLogLevelNothing(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log")
	cfg, err := config.Load(config.Invocation{Options: "loglevel nothing\nlogfile " + config.Quote(path)}, nil, config.Options{})
	if err != nil {
		t.Fatal(err)
	}
	log, closeLog, err := openLog(cfg)
	if err != nil {
		t.Fatal(err)
	}
	Milestone(log, "hidden")
	for _, step := range [][2]string{{"warning", "shown"}, {"NOTHING", "hidden"}} {
		if err := cfg.Set([]string{"loglevel", step[0]}, true); err != nil {
			t.Fatal(err)
		}
		log.Log(hclog.Error, step[1])
	}
	if InLog(logExitReason(errors.New("hidden"), &config.Settings{}, log)) {
		t.Error("a fatal error would be printed nowhere")
	}
	closeLog()
	if text, err := os.ReadFile(path); err != nil || strings.Contains(string(text), "hidden") || !strings.Contains(string(text), "shown") {
		t.Errorf("the log is %q, %v", text, err)
	}
}
