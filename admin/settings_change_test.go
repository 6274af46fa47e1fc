package admin

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/security"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/ports"
	"github.com/quorate/quorate/transport"
)

// settingsMember is a node of a cluster in this process, as far as CONFIG SET needs it.
type settingsMember struct {
	*Admin
	users *security.Users
}

// settingsCluster starts three nodes. The last one can't have a timeout of 13.
func settingsCluster(t *testing.T) []*settingsMember {
	t.Helper()
	var addrs []node.Address
	free, err := ports.Free(3, 0)
	if err != nil {
		t.Fatal(err)
	}
	for i, port := range free {
		addrs = append(addrs, node.Address{Host: "127.0.0.1", Port: 1 + i, PeerPort: port + ports.PeerOffset})
	}
	var all []*settingsMember
	for i := range 3 {
		dir := t.TempDir()
		kept := settingsOf(t, filepath.Join(dir, "settings.json"), "")
		kept.Config.OnApply(func(_, next *config.Settings) error {
			if i == 2 && next.Timeout == 13 {
				return errors.New("not here")
			}
			return nil
		}, "timeout")
		users := security.NewUsers(transport.SecurityCommands(transport.NewTable()))
		agreed := &ClusterUsers{Users: users, Path: filepath.Join(dir, "users.json"), Warn: t.Logf}
		n, err := node.Open(node.Options{Dir: dir, Self: addrs[i], Cluster: true, InitialNodes: addrs, Databases: 1, Timeout: 150 * time.Millisecond,
			ReplaceWithin: func() time.Duration { return 2 * time.Second }, // A short stall causes no election.
			Fatal:         func(err error) { panic(err) }, Logger: hclog.NewNullLogger(), OnUsers: func(u slots.Users) { agreed.Sync(nil, u) }})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := n.Close(); err != nil {
				t.Log(err)
			}
		})
		n.Settings.FollowSettings(0, func(s *slots.Settings) map[string]string { return kept.Apply(n.Map().Cluster, s) }, kept.Check)
		all = append(all, &settingsMember{&Admin{Node: n, Config: kept.Config, Settings: kept.ClusterSettings}, users})
	}
	for _, m := range all {
		poll.True(t, 20*time.Second, "the cluster shares settings", m.Node.Settings.SharesSettings)
	}
	return all
}

// TestConfigSetInCluster: secrets arrive, and pairs of both kinds hold together or not at all, also where only another node can find out.
func TestConfigSetInCluster(t *testing.T) {
	all := settingsCluster(t)
	shows := func(want string) {
		t.Helper()
		for i, m := range all {
			s := m.Config.Current()
			got := fmt.Sprint(s.MasterAuth, " ", s.RequirePass, " ", s.MaxMemory, " ", s.Timeout, " ", m.users.Default().Rules().Accepts("pass"), m.users.Default().Rules().NoPass())
			if got != want {
				t.Errorf("node %d has %s, want %s", i, got, want)
			}
		}
	}
	set := func(by int, want string, args ...string) {
		t.Helper()
		err := all[by].setInCluster(t.Context(), all[by].users, args, true)
		if got := fmt.Sprint(err); !strings.Contains(got, want) {
			t.Errorf("%q: %s, want %s", args, got, want)
		}
	}
	set(0, "<nil>", "masterauth", "one", "maxmemory", "5")
	shows("one  5 0 true true")
	set(1, "<nil>", "requirepass", "pass", "masterauth", "two")
	set(2, "<nil>", "masterauth", "three")
	shows("three pass 5 0 true false")
	set(0, "(possibly related to argument 'timeout') - node 127.0.0.1:3: ", "loglevel", "debug", "timeout", "13", "maxmemory", "6", "requirepass", "")
	shows("three pass 5 0 true false")
	set(0, "(possibly related to argument 'port') - can't be changed while the server runs", "maxmemory", "6", "port", "7")
	set(0, "(possibly related to argument 'maxmemory') - argument must be a memory value", "loglevel", "debug", "maxmemory", "x")
	shows("three pass 5 0 true false")
	if level := all[0].Config.Current().LogLevel; level != "notice" {
		t.Errorf("loglevel is %s after a CONFIG SET that failed", level)
	}
	set(1, "<nil>", "loglevel", "debug", "timeout", "12")
	shows("three pass 5 12 true false")
	if a, b := all[0].Config.Current().LogLevel, all[1].Config.Current().LogLevel; a != "notice" || b != "debug" {
		t.Errorf("loglevel is %s and %s", a, b)
	}
}

// TestRollbackKeepsLaterChanges commits other changes between a change and its rollback.
func TestRollbackKeepsLaterChanges(t *testing.T) {
	m := settingsCluster(t)[0]
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	commit := func(values map[string]string, edit func(*security.Users) error) {
		t.Helper()
		next, err := m.nextSettings(m.users, m.Node.Settings.SettingsRevision(), values, edit)
		must(err)
		must(m.Node.Settings.SetSettings(t.Context(), next))
	}
	for _, c := range []struct{ rule, want string }{{"-get", "nopass"}, {">later", "#"}} {
		before := m.beforeSetting(map[string]string{"timeout": "5", "maxmemory": "5", requirePass: "pass"})
		commit(before.newValues, before.setPassword)
		commit(map[string]string{"maxmemory": "6", requirePass: "pass"}, func(u *security.Users) error {
			_, err := u.Set(security.DefaultName, []string{c.rule})
			return err
		})
		err := m.rollBackSettings(t.Context(), m.users, before, &node.SettingsRefusedError{Directive: "timeout"})
		s, rules := m.Config.Current(), m.users.Default().Rules().String()
		if s.Timeout != 0 || s.MaxMemory != 6 || !strings.Contains(rules, "-get") || !strings.Contains(rules, c.want) {
			t.Errorf("after %s: timeout %d, maxmemory %d, user %q: %v", c.rule, s.Timeout, s.MaxMemory, rules, err)
		}
	}

	undo, err := m.setNodeLocal([]string{"loglevel", "debug"}, true)
	must(err)
	must(m.Config.Set([]string{"loglevel", "warning"}, true))
	if undo(); m.Config.Current().LogLevel != "warning" {
		t.Errorf("loglevel is %s", m.Config.Current().LogLevel)
	}
}
