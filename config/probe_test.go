package config

import (
	"errors"
	"testing"
)

// TestProbe expects a failing probe to refuse Set, but not a value that a cluster has agreed on.
func TestProbe(t *testing.T) {
	c, unreachable := mustLoad(t, ""), errors.New("unreachable")
	c.OnProbe(func(_, _ *Settings) error {
		return errors.Join(c.Set([]string{"maxmemory", "5"}, true), unreachable) // the lock is free
	}, "quorate-archive")
	if err := c.Set([]string{"timeout", "7", "quorate-archive", "new"}, true); !errors.Is(err, unreachable) {
		t.Errorf("Set: %v", err)
	}
	if s := c.Current(); s.Timeout != 0 || s.Archive.Place != "" || s.MaxMemory != 5 {
		t.Errorf("after the refusal: %+v", s)
	}
	if refused := c.Adopt(map[string]string{"quorate-archive": "new"}); len(refused) > 0 || c.Current().Archive.Place != "new" {
		t.Errorf("Adopt: %v", refused)
	}
	if err := c.Set([]string{"quorate-archive", "new"}, true); err != nil {
		t.Errorf("an unchanged value was probed: %v", err)
	}
}
