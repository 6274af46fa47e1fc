package host

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/redis/go-redis/v9"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/manager/relay"
	"github.com/quorate/quorate/manager/servers"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/trust"
)

// fake is servers without processes: it notes what each is to do.
type fake struct {
	dir     string
	config  map[string]string // of those that run
	refused map[string]string
	gone    []string // deleted, or set aside: with a word before the name
	relay   *relay.Config
	used    map[string]bool // releases
}

func (f *fake) Run(name, _, config string) error { f.config[name] = config; return nil }
func (f *fake) Recover(string, int64) error      { return nil }
func (f *fake) Refuse(name, why string)          { f.refused[name] = why }
func (f *fake) Restart(string) error             { return nil }
func (f *fake) Relay(c *relay.Config) error      { f.relay = c; return nil }
func (f *fake) Prune(used map[string]bool)       { f.used = used }
func (f *fake) Names() ([]string, error)         { return slices.Sorted(maps.Keys(f.config)), nil }
func (f *fake) Has(name string) bool             { return f.config[name] != "" }
func (f *fake) Socket(name string) string        { return filepath.Join(f.dir, name, "op") }
func (f *fake) Operator(string) *redis.Client    { return nil }
func (f *fake) Newest() string                   { return "2" }
func (f *fake) Releases() []string               { return []string{"1", "2"} }

func (f *fake) Delete(_ context.Context, name string) error {
	delete(f.config, name)
	f.gone = append(f.gone, "deleted "+name)
	return nil
}

func (f *fake) Retire(name string) {
	delete(f.config, name)
	f.gone = append(f.gone, "retired "+name)
}

func (f *fake) SetAside(_ context.Context, name string) error {
	delete(f.config, name)
	f.gone = append(f.gone, "kept "+name)
	return nil
}

func (f *fake) Status() (all []servers.Status) {
	for name := range f.config {
		all = append(all, servers.Status{Name: name, Running: true})
	}
	return all
}

// machine returns a host with a fake, and the state of a cluster with three machines and two databases: 1 is on all of them, and 2 only on the last.
func machine(t *testing.T) (*Host, *fake, *state.State) {
	f := &fake{dir: t.TempDir(), config: map[string]string{}, refused: map[string]string{}}
	h := New(Options{Dir: f.dir, Version: "2", Servers: f, Log: hclog.NewNullLogger(), DefaultUser: func(*state.Wanted) []string { return []string{"on", "nopass"} }})
	s := state.New("id", "cluster.local", time.Now())
	authority, err := trust.NewAuthority("id", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	s.Cluster.Authority = authority
	for id := 1; id <= 3; id++ {
		s.Machines[id] = &state.Machine{ID: id, Address: "127.0.0." + string(rune('0'+id))}
	}
	for id := range 3 {
		d := &state.Database{ID: id, Status: state.Active, Release: "1", Wanted: state.Wanted{Name: "db", Port: 12000 + id, Shards: 1}}
		s.Databases[id] = d
		for at := 1; at <= 3; at++ {
			if id != 2 || at == 3 {
				s.AddMember(d, at).Joined = true
			}
		}
	}
	return h, f, s
}

// TestApply: a machine runs the servers that the state puts there, and passes clients of others on.
func TestApply(t *testing.T) {
	h, f, s := machine(t)
	h.Apply(s, 1)
	if got := slices.Sorted(maps.Keys(f.config)); !slices.Equal(got, []string{"database-1-4", "system-0-1"}) {
		t.Errorf("it runs %v", got)
	}
	for _, line := range []string{"port 12001", "bind 127.0.0.1", "quorate-initial-nodes 127.0.0.1:12001 127.0.0.2:12001 127.0.0.3:12001", "user default on nopass"} {
		if !strings.Contains(f.config["database-1-4"], line+"\n") {
			t.Errorf("its configuration lacks %q:\n%s", line, f.config["database-1-4"])
		}
	}
	if f.relay == nil || len(f.relay.Ports) != 1 || !slices.Equal(f.relay.Ports[12002].Members, []string{"127.0.0.3:12002"}) {
		t.Errorf("clients are passed on as %+v", f.relay)
	}
	if !f.used["1"] || len(f.used) != 1 {
		t.Errorf("releases %v are needed", f.used)
	}
}

// TestOnlyCopyIsGone: a member that has had all data doesn't begin anew if nobody else has them.
func TestOnlyCopyIsGone(t *testing.T) {
	h, f, s := machine(t)
	h.Apply(s, 3)
	if f.Has("database-2-7") || !strings.Contains(f.refused["database-2-7"], "the only replica") || !f.Has("database-1-6") {
		t.Errorf("it runs %v, and refuses %v", f.config, f.refused)
	}
}

// TestSweep: what the state doesn't have any more is deleted, and what was given up without asking this machine is kept.
func TestSweep(t *testing.T) {
	h, f, s := machine(t)
	h.Apply(s, 1)
	f.config["database-7-99"], f.config["database-1-98"] = "x", "x"
	s.Databases[1].Loss = &state.Loss{Members: []int{98}}
	if err := h.Sweep(t.Context(), s, 1); err != nil {
		t.Fatal(err)
	}
	slices.Sort(f.gone)
	if !slices.Equal(f.gone, []string{"deleted database-7-99", "kept database-1-98"}) {
		t.Errorf("%v", f.gone)
	}
	s.Databases[state.System].Members = nil // by that server the machine learns that it isn't in the cluster any more
	if err := h.Sweep(t.Context(), s, 1); err != nil || !f.Has("system-0-1") {
		t.Errorf("%v %v", f.gone, err)
	}
}

// TestFollowAuthority: the machine gets a new certificate when the authority is another one, and its connections learn it.
func TestFollowAuthority(t *testing.T) {
	h, _, s := machine(t)
	connected := 0
	connect := func(*state.State) error { connected++; return nil }
	for range 2 {
		if err := h.FollowAuthority(s, 1, connect); err != nil {
			t.Fatal(err)
		}
	}
	first := h.Certificate()
	if first == nil || connected != 1 || h.Trusts().Signer != trust.Digest(s.Cluster.Authority.Certificate) {
		t.Fatalf("connected %d times, and trusts %v", connected, h.Trusts())
	}
	next, err := trust.NewAuthority("id", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	s.Cluster.FormerAuthority, s.Cluster.Authority = s.Cluster.Authority.Certificate, next
	if err := h.FollowAuthority(s, 1, connect); err != nil || connected != 2 || h.Certificate().Leaf.Equal(first.Leaf) {
		t.Errorf("connected %d times: %v", connected, err)
	}
	if text, err := os.ReadFile(filepath.Join(h.Dir, "ca.pem")); err != nil || strings.Count(string(text), "BEGIN CERTIFICATE") != 2 {
		t.Errorf("servers trust %s %v", text, err)
	}
}

// TestReport says what the others need to know of a machine.
func TestReport(t *testing.T) {
	h, _, s := machine(t)
	h.Apply(s, 1)
	r := h.Report(t.Context(), s, 1, true)
	if r.Machine != 1 || r.Newest != "2" || len(r.Releases) != 2 || len(r.Servers) != 2 || r.Free == 0 || r.Dir != h.Dir || r.Format != state.Format {
		t.Errorf("%+v", r)
	}
}

// TestAwaits: servers get the directive that know it.
func TestAwaits(t *testing.T) {
	for release, want := range map[string]bool{"0.5.0-0123456789ab": false, "0.6.0-0123456789ab": true, "0.10.1-x": true, "1.0.0-x": true, "": false, "2": false} {
		if state.ReleaseFrom06(release) != want {
			t.Errorf("%q: %v, want %v", release, !want, want)
		}
	}
}

// TestWakeBeforeStart checks that Wake does not panic on servers that are not supervised yet.
func TestWakeBeforeStart(t *testing.T) {
	h, _, s := machine(t)
	h.Wake(t.Context(), s, 1)
}

// TestConfigQuotesPaths checks that a server reads paths with special characters unchanged.
func TestConfigQuotesPaths(t *testing.T) {
	h, _, s := machine(t)
	h.Dir = `/my "own" dir\n`
	for line := range strings.Lines(h.Config(s, s.Databases[1], 1)) {
		words, err := config.Split(line)
		if err != nil || strings.HasSuffix(words[0], "-file") && filepath.Dir(words[1]) != h.Dir {
			t.Errorf("%q is read as %q, %v", line, words, err)
		}
	}
}
