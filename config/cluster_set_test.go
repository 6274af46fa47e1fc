package config

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
)

// TestKinds: each name of a node's own directives is one that CONFIG SET takes, and what holds everywhere is listed.
func TestKinds(t *testing.T) {
	for _, name := range nodeDirectives {
		if d := byName[name]; d == nil || d.name != name || d.flags&(immutable|lineOnly|foreign) != 0 {
			t.Errorf("%s isn't a directive that CONFIG SET takes", name)
		}
	}
	listed := strings.Fields(mustLoad(t, "").Get("quorate-cluster-settings")[0].Value)
	for name, want := range map[string]bool{"maxmemory": true, "maxmemory-policy": true, "appendfsync": true, "save": true, "requirepass": true, "masterauth": true,
		"notify-keyspace-events": true, "min-replicas-to-write": true, "hash-max-listpack-entries": true, "proto-max-bulk-len": true, "slowlog-log-slower-than": true,
		"port": false, "bind": false, "dir": false, "loglevel": false, "maxclients": false, "tls-cert-file": false, "cluster-announce-ip": false, "databases": false} {
		if slices.Contains(listed, name) != want || Everywhere(name) != want {
			t.Errorf("%s holds on all nodes: %v, want %v", name, !want, want)
		}
	}
	c := mustLoad(t, "quorate-cluster-settings \""+strings.Join(listed, " ")+"\"\n")
	if err := c.Set([]string{"quorate-cluster-settings", "port"}, true); err == nil {
		t.Error("the list can be set")
	}
}

// TestDraft words a CONFIG SET without effect, as redis-server would check it, and Adopt puts it in force elsewhere.
func TestDraft(t *testing.T) {
	a, b := mustLoad(t, "client-output-buffer-limit normal 1 2 3\n"), mustLoad(t, "")
	d, err := a.Draft([]string{"MaxMemory", "1kb", "loglevel", "debug", "client-output-buffer-limit", "pubsub 4 5 6", "slave-ignore-maxmemory", "yes"}, true)
	if err != nil {
		t.Fatal(err)
	}
	if a.Current().MaxMemory != 0 {
		t.Error("a draft has an effect")
	}
	want := map[string]string{"maxmemory": "1024", "client-output-buffer-limit": "normal 1 2 3 slave 268435456 67108864 60 pubsub 4 5 6", "replica-ignore-maxmemory": "yes"}
	if !maps.Equal(d.Everywhere, want) || !slices.Equal(d.Own, []string{"loglevel", "debug"}) || len(d.Shared) != 6 {
		t.Errorf("%+v", d)
	}
	for _, bad := range [][]string{{"maxmemory", "x"}, {"maxmemory", "1", "port"}, {"maxmemory", "1", "nix", "1"}, {"maxmemory", "1", "databases", "3"}, {"masterauth", "x"}, {"maxmemory", "1", "MAXMEMORY", "2"}} {
		_, err := a.Draft(bad, true)
		if set := a.Set(bad, true); err == nil || set == nil || set.Error() != err.Error() {
			t.Errorf("%q: Draft says %v, Set says %v", bad, err, set)
		}
	}
	calls := 0
	b.OnChange("maxmemory", func(*Settings) { calls++ })
	if refused := b.Adopt(d.Everywhere); refused != nil || b.Current().MaxMemory != 1024 || calls != 1 {
		t.Errorf("%v, %d calls", refused, calls)
	}
	if refused := b.Adopt(d.Everywhere); refused != nil || calls != 1 {
		t.Errorf("the same once more: %v, %d calls", refused, calls)
	}
	b.OnApply(func(_, next *Settings) error { return errors.New("no") }, "timeout")
	refused := b.Adopt(map[string]string{"maxmemory": "3", "timeout": "4", "port": "5"})
	if len(refused) != 2 || refused["timeout"] == nil || refused["port"] == nil || b.Current().MaxMemory != 3 || b.Current().Timeout != 0 || b.Current().Port != 6379 {
		t.Errorf("%v, %+v", refused, b.Current())
	}
}

// TestAdoptShown: whatever CONFIG GET shows of a directive that holds everywhere another node can take.
func TestAdoptShown(t *testing.T) {
	files := "save 10 1\nsave 20 2\nnotify-keyspace-events KEA\nlatency-tracking-info-percentiles 1 2.5\nmaxmemory-clients 5%\nrequirepass \"a b\\xff\"\nproto-max-bulk-len 2mb\n"
	from, to := mustLoad(t, files), mustLoad(t, "")
	values := map[string]string{}
	for _, d := range allDirectives {
		if d.everywhere() {
			values[d.name] = d.value.get(from.Current())
		}
	}
	if refused := to.Adopt(values); refused != nil {
		t.Error(refused)
	}
	begun := mustLoad(t, "timeout 5\n")
	overruled := begun.Begin(values)
	for name, want := range values {
		for _, c := range []*Config{to, begun} {
			if got := byName[name].value.get(c.Current()); got != want {
				t.Errorf("%s is %q, want %q", name, got, want)
			}
		}
	}
	i := slices.IndexFunc(overruled, func(o Overruled) bool { return o.Name == "timeout" })
	if i < 0 || overruled[i] != (Overruled{Name: "timeout", File: "5", InForce: "0"}) || len(overruled) != 7 {
		t.Errorf("%+v", overruled)
	}
}

func TestAdoptDependentDirectives(t *testing.T) {
	c := mustLoad(t, "")
	c.OnApply(func(_, next *Settings) error {
		if (next.MasterUser == "") != (next.MasterAuth == "") {
			return errors.New("both are required")
		}
		return nil
	}, "masteruser", "masterauth")
	refused := c.Adopt(map[string]string{"masteruser": "ann", "masterauth": "secret", "timeout": "invalid"})
	if len(refused) != 1 || refused["timeout"] == nil || c.Current().MasterUser != "ann" {
		t.Errorf("masteruser is %q, refused: %v", c.Current().MasterUser, refused)
	}
}
