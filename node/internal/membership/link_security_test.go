package membership

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/transport/peer"
)

// TestSecretFile checks which keys a node accepts after a restart.
func TestSecretFile(t *testing.T) {
	t.Parallel()
	a, b, none := peer.Key{1}, peer.Key{2}, peer.Key{}
	for name, c := range map[string]struct {
		before []peer.Key // Nil: there is no file.
		member bool
		now    peer.Key
		want   []peer.Key
	}{
		"a new node":                     {nil, false, a, []peer.Key{a}},
		"a member of an earlier release": {nil, true, a, []peer.Key{a, none}},
		"no change":                      {[]peer.Key{a}, true, a, []peer.Key{a}},
		"another secret":                 {[]peer.Key{a}, true, b, []peer.Key{b, a}},
		"in the middle of a change":      {[]peer.Key{b, a}, true, b, []peer.Key{b, a}},
		"back again":                     {[]peer.Key{b, a}, true, a, []peer.Key{a, b}},
		"no secret any more":             {[]peer.Key{a}, true, none, []peer.Key{none, a}},
		"not yet a member":               {[]peer.Key{a}, false, b, []peer.Key{b}},
	} {
		dir := t.TempDir()
		s := &secrets{path: filepath.Join(dir, "masterauth.json")}
		if c.before != nil {
			if err := s.save(c.before); err != nil {
				t.Fatal(err)
			}
		}
		for range 2 { // The second start finds what the first has left.
			got, err := loadSecrets(dir, c.now, c.member, hclog.NewNullLogger())
			if err != nil || !slices.Equal(got.ring().Keys(), c.want) {
				t.Errorf("%s: %v, %v", name, got, err)
			}
		}
		info, err := os.Stat(s.path)
		if err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("%s: %v, %v", name, info.Mode(), err)
		}
		if err := os.WriteFile(s.path, []byte(`{"keys": ["no key"]}`), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := loadSecrets(dir, c.now, c.member, hclog.NewNullLogger()); err != nil || !slices.Equal(got.ring().Keys(), []peer.Key{c.now}) {
			t.Errorf("%s, from a damaged file: %v, %v", name, got, err)
		}
	}
}

// TestReminder checks that a previous secret is logged after a delay, when its users change, and
// periodically.
func TestReminder(t *testing.T) {
	t.Parallel()
	var r reminder
	now := time.Now()
	for _, step := range []struct {
		after time.Duration
		who   string
		want  bool
	}{
		{0, "a, b", false}, {time.Second, "a, b", false}, {secretWarnAfter, "a, b", true}, {time.Second, "a, b", false},
		{time.Second, "b", true}, {secretReminder - time.Second, "b", false}, {time.Second, "b", true},
	} {
		now = now.Add(step.after)
		if got := r.due(step.who, now); got != step.want {
			t.Errorf("%v later, for %s: %v", step.after, step.who, got)
		}
	}
}
