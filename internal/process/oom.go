package process

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
)

// oomScore applies the directive oom-score-adj, which biases the kernel's OOM killer. It needs no
// lock, because CONFIG SET runs its hooks one at a time.
type oomScore struct {
	path string // of oom_score_adj in /proc
	log  hclog.Logger

	changed bool
	before  int64 // the original score, valid while changed is set
}

// adjustOOMScore applies oom-score-adj now and whenever CONFIG SET changes it. As in Redis, a
// failure does not prevent startup. root is "/" except in tests.
func adjustOOMScore(root string, cfg *config.Config, log hclog.Logger) {
	o := &oomScore{path: filepath.Join(root, "proc/self/oom_score_adj"), log: log}
	_ = o.set(cfg.Current().OOMScore) // set logs the error.
	cfg.OnApply(func(_, next *config.Settings) error {
		if o.set(next.OOMScore) != nil {
			return errors.New("Failed to set current oom_score_adj. Check server logs.")
		}
		return nil
	}, "oom-score-adj", "oom-score-adj-values")
}

// set writes the configured score, or restores the original one in mode "no". It logs errors as
// well as returning them.
func (o *oomScore) set(to config.OOMScore) error {
	if to.Mode == "no" && !o.changed {
		return nil
	}
	if !o.changed {
		text, err := os.ReadFile(o.path)
		if err == nil {
			o.before, err = strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
		}
		if err != nil {
			o.log.Warn("Unable to read oom_score_adj", "reason", err)
			return err
		}
	}
	value := o.before
	switch to.Mode {
	case "absolute":
		value = to.Values[0]
	case "yes":
		value += to.Values[0]
	}
	value = max(-1000, min(value, 1000))
	if err := os.WriteFile(o.path, []byte(strconv.FormatInt(value, 10)+"\n"), 0o644); err != nil {
		o.log.Warn("Unable to write oom_score_adj", "value", value, "reason", err)
		return err
	}
	o.changed = to.Mode != "no"
	return nil
}
