package admin

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/slots"
)

// settingsNode is a node's configuration with the cluster's settings.
type settingsNode struct {
	*ClusterSettings
	log   strings.Builder
	hooks []string // values of masterauth that were put in force
}

func settingsOf(t *testing.T, path, options string) *settingsNode {
	t.Helper()
	cfg, err := config.Load(config.Invocation{Options: options}, nil, config.Options{})
	if err != nil {
		t.Fatal(err)
	}
	n := &settingsNode{}
	say := func(msg string, args ...any) { fmt.Fprintln(&n.log, append([]any{msg}, args...)...) }
	n.ClusterSettings = &ClusterSettings{Config: cfg, Path: path, Warn: say, Info: say}
	cfg.OnApply(func(_, next *config.Settings) error {
		n.hooks = append(n.hooks, next.MasterAuth)
		return nil
	}, masterAuth)
	cfg.OnApply(func(_, next *config.Settings) error {
		if next.AppendFsync == "no" {
			return errors.New("not on this disk")
		}
		return nil
	}, "appendfsync")
	return n
}

// TestClusterSettings puts revisions in force on several nodes: values, secrets that are sealed, and what a node can't take. A start
// begins with what was agreed on, and no secret is in the log.
func TestClusterSettings(t *testing.T) {
	dir := t.TempDir()
	path := func(i int) string { return filepath.Join(dir, fmt.Sprint(i)) }
	same, behind, other := settingsOf(t, path(0), "masterauth one\nmaxmemory 1mb\n"), settingsOf(t, path(1), "masterauth zero\n"), settingsOf(t, path(2), "masterauth alien\n")
	keys := &sealKeys{}
	keys.setCluster("c")
	seals, err := keys.nextAuth("zero", "one", nil)
	if err == nil {
		seals, err = keys.nextAuth("one", "two", seals)
	}
	if err != nil {
		t.Fatal(err)
	}
	password, err := keys.seal("two", requirePass, "pass\xff")
	if err != nil {
		t.Fatal(err)
	}
	agreed := &slots.Settings{Revision: 4, Values: map[string][]byte{"maxmemory": []byte("5"), "save": nil, "client-output-buffer-limit": []byte("normal 1 2 3 slave 4 5 6 pubsub 7 8 9")},
		Secrets: map[string][][]byte{masterAuth: seals, requirePass: {password}}}
	for _, n := range []*settingsNode{same, behind} {
		if refused := n.Apply("c", agreed); len(refused) > 0 {
			t.Errorf("refused: %v", refused)
		}
		s := n.Config.Current()
		if s.MaxMemory != 5 || len(s.Save) != 0 || s.ClientOutputBufferLimit[config.OutputPubSub].Soft != 8 || s.MasterAuth != "two" || s.RequirePass != "pass\xff" {
			t.Errorf("%+v", s)
		}
		if len(n.hooks) != 1 || n.hooks[0] != "two" {
			t.Errorf("masterauth was put in force as %v", n.hooks)
		}
	}
	refused := other.Apply("c", agreed)
	if s := other.Config.Current(); refused[masterAuth] == "" || len(refused) != 1 || s.MasterAuth != "alien" || s.MaxMemory != 5 {
		t.Errorf("a node with another masterauth: %v, %+v", refused, s)
	}

	// One value that can't be had leaves the others.
	next := &slots.Settings{Revision: 5, Values: map[string][]byte{"maxmemory": []byte("6"), "appendfsync": []byte("no"), "port": []byte("7"), "later-directive": nil}}
	refused = same.Apply("c", next)
	if s := same.Config.Current(); len(refused) != 3 || !strings.Contains(refused["appendfsync"], "not on this disk") || s.MaxMemory != 6 || s.AppendFsync != "always" || s.Port != 6379 {
		t.Errorf("%v, %+v", refused, s)
	}

	// A start: behind has all of revision 4.
	again := settingsOf(t, path(1), "masterauth zero\nmaxmemory 7\n")
	if err := again.Restore(); err != nil || again.Revision() != 4 {
		t.Fatal(err, again.Revision())
	}
	if s := again.Config.Current(); s.MaxMemory != 5 || s.MasterAuth != "two" || s.RequirePass != "pass\xff" {
		t.Errorf("after a start: %+v", s)
	}
	if !strings.Contains(again.log.String(), overruled+" directive maxmemory configuration 7 in-force 5") {
		t.Errorf("the log doesn't name what differs:\n%s", &again.log)
	}
	later := settingsOf(t, path(2), "masterauth two\n")
	if err := later.Restore(); err != nil || later.Revision() != 3 {
		t.Errorf("a node that couldn't take all won't try again: revision %d, %v", later.Revision(), err)
	}
	if refused := later.Apply("c", agreed); len(refused) > 0 || later.Config.Current().RequirePass != "pass\xff" {
		t.Errorf("with the right masterauth: %v", refused)
	}
	for _, n := range []*settingsNode{same, behind, other, again, later} {
		for _, secret := range []string{"zero", "two", "alien", "pass\xff"} {
			if strings.Contains(n.log.String(), secret) {
				t.Errorf("the log has %q:\n%s", secret, &n.log)
			}
		}
	}
	if info, err := os.Stat(path(1)); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the file can be read by others: %v %v", info.Mode(), err)
	}
	if err := os.WriteFile(path(1), []byte(`{"revision":9`), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := settingsOf(t, path(1), "").Restore(); err == nil || !strings.Contains(err.Error(), path(1)) {
		t.Errorf("a damaged file: %v", err)
	}
}

// TestRetriesAreQuiet expects one warning for a setting that is refused repeatedly.
func TestRetriesAreQuiet(t *testing.T) {
	n := settingsOf(t, filepath.Join(t.TempDir(), "settings.json"), "")
	for range 3 {
		if refused := n.Apply("c", &slots.Settings{Revision: 2, Values: map[string][]byte{"appendfsync": []byte("no")}}); len(refused) != 1 {
			t.Errorf("refused: %v", refused)
		}
	}
	if strings.Count(n.log.String(), "not on this disk") != 1 {
		t.Errorf("the log has:\n%s", &n.log)
	}
}
