package health

import (
	"slices"
	"strings"
	"testing"
	"time"
)

var now = time.Date(2030, 1, 2, 3, 25, 0, 0, time.UTC)

// copies returns a shard with copies on machines; the first is the primary.
func copies(machines ...int) Shard {
	s := Shard{}
	for i, m := range machines {
		s.Copies = append(s.Copies, Copy{Machine: m, Up: true, Primary: i == 0})
	}
	return s
}

// well returns a cluster of three machines with two databases of which nothing is to be said.
func well() *Cluster {
	database := func(id int, name string, s ...Shard) Database {
		return Database{ID: id, Name: name, Settled: true, Status: "active", Used: 1 << 20, Limit: 100 << 20, Replicated: len(s[0].Copies) > 1, Shards: s}
	}
	return &Cluster{Now: now, Machines: []Machine{{ID: 1, Version: "1"}, {ID: 2, Version: "1"}, {ID: 3, Version: "1"}},
		Databases: []Database{database(1, "orders", copies(1, 2, 3), copies(2, 3, 1)), database(2, "cache", copies(2))}}
}

// TestReport: what people read of a cluster, the most urgent first, and the level by which programs decide.
func TestReport(t *testing.T) {
	for name, one := range map[string]struct {
		change   func(*Cluster)
		level    Level
		headline string
		all      string // texts and actions
	}{
		"well":  {func(*Cluster) {}, OK, "The cluster is healthy: 2 databases are available.", ""},
		"empty": {func(c *Cluster) { c.Databases = nil }, OK, "The cluster is healthy. It has no databases yet.", ""},
		"a machine is down": {func(c *Cluster) {
			c.Machines[2].Away, c.Machines[2].Version = 14*time.Minute, ""
			for i := range c.Databases[0].Shards {
				for j := range c.Databases[0].Shards[i].Copies {
					c.Databases[0].Shards[i].Copies[j].Up = c.Databases[0].Shards[i].Copies[j].Machine != 3
				}
			}
		}, Warning, "Machine 3 is down: if machine 1 or 2 fails, orders becomes unavailable.",
			"If machine 1 or 2 fails, orders becomes unavailable. Restart machine 3. Machine 3 has been down since 03:11 UTC. Restart machine 3."},
		"only its manager": {func(c *Cluster) { c.Machines[2].Away, c.Machines[2].Serving = time.Minute, true }, Warning,
			"The manager on machine 3 has not responded since 03:24 UTC. Its databases are still running.",
			"The manager on machine 3 has not responded since 03:24 UTC. Its databases are still running. Restart the manager on machine 3."},
		"not served": {func(c *Cluster) { c.Machines[1].Away, c.Databases[1].Unserved = time.Minute, true }, Error, "Machine 2 is down: cache is unavailable.",
			"cache is unavailable. Restart machine 2. Machine 2 has been down since 03:24 UTC. Restart machine 2."},
		"two machines": {func(c *Cluster) {
			c.Machines, c.Databases = c.Machines[:2], c.Databases[:1]
			c.Databases[0].Shards = []Shard{copies(1, 2)}
		}, Warning, "If machine 1 or 2 fails, orders becomes unavailable.", "If machine 1 or 2 fails, orders becomes unavailable. On a third machine, run: quorate manager join ADDRESS"},
		"nearly full": {func(c *Cluster) { c.Databases[0].Used = 98 << 20 }, Warning, "orders holds 98MB of data and will reject writes at 100MB.",
			"orders holds 98MB of data and will reject writes at 100MB. quorate manager database change orders --memory"},
		"full": {func(c *Cluster) { c.Databases[0].Used = 100 << 20 }, Error, "orders holds 100MB of data and is rejecting writes: its memory limit is 100MB.",
			"orders holds 100MB of data and is rejecting writes: its memory limit is 100MB. quorate manager database change orders --memory"},
		"a full cache":    {func(c *Cluster) { c.Databases[0].Used, c.Databases[0].Cache = 100<<20, true }, OK, "The cluster is healthy: 2 databases are available.", ""},
		"a copy is made":  {func(c *Cluster) { c.Databases[0].Shards[0].Copies[1].Lacks = true }, Warning, "If machine 1 or 3 fails, orders becomes unavailable.", "If machine 1 or 3 fails, orders becomes unavailable. Wait for the replica to finish syncing."},
		"certificate":     {func(c *Cluster) { c.Databases[0].CertificateEnds = now.Add(24 * time.Hour) }, Warning, "The TLS certificate of orders expires on 2030-01-03.", "The TLS certificate of orders expires on 2030-01-03. quorate manager database change orders --tls-cert-file FILE --tls-key-file FILE"},
		"open, unlimited": {func(c *Cluster) { c.Databases[0].Open, c.Databases[1].Limit = true, 0 }, OK, "The cluster is healthy: 2 databases are available.", "No password is required to use orders. quorate manager database change orders --client-password No memory limit is set for cache, so a machine can run out of memory. quorate manager database change cache --memory 1gb"},
		"changing": {func(c *Cluster) {
			c.Databases[0].Status, c.Databases[0].Reason, c.Databases[0].Progress = "changing", "machine 3 has no room", 40
		}, OK, "The cluster is healthy: 2 databases are available.", "orders is changing, 40% done: machine 3 has no room."},
		"releases": {func(c *Cluster) { c.Machines[2].Version = "2" }, OK, "The cluster is healthy: 2 databases are available.", "The managers run different releases: 1 (machines 1 and 2) and 2 (machine 3). Upgrade the older ones."},
	} {
		c := well()
		one.change(c)
		var texts []string
		report := c.Report()
		for _, f := range report {
			texts = append(texts, f.Text)
			if f.Action != "" {
				texts = append(texts, f.Action)
			}
			if f.Type == "" || f.Level.rank() < 0 {
				t.Errorf("%s: %+v", name, f)
			}
		}
		if got := strings.Join(texts, " "); got != one.all {
			t.Errorf("%s: %s\nwant %s", name, got, one.all)
		}
		if level, headline := Worst(report), c.Headline(report); level != one.level || headline != one.headline {
			t.Errorf("%s: %s, %s\nwant %s, %s", name, level, headline, one.level, one.headline)
		}
	}
}

// TestWithout: before maintenance people want to know what the loss of a machine means.
func TestWithout(t *testing.T) {
	c := well()
	stop, pause := c.Without(2)
	if !slices.Equal(stop, []int{2}) || !slices.Equal(pause, []int{1}) {
		t.Errorf("databases %d stop, and %d pause", stop, pause)
	}
	if stop, pause = c.Without(3); len(stop)+len(pause) > 0 {
		t.Errorf("databases %d stop, and %d pause, without a machine that only has copies", stop, pause)
	}
}

// TestHeadlineNamesCause: failed machines come first, and unrelated findings are only counted.
func TestHeadlineNamesCause(t *testing.T) {
	c := well()
	c.Machines[1].Away, c.Machines[2].Away = time.Minute, time.Minute
	c.Databases[0].Unserved, c.Databases[1].Unserved = true, true
	c.Databases = append(c.Databases, Database{ID: 3, Name: "queue", Full: true, Shards: []Shard{copies(1)}})
	const want = "Machines 2 and 3 are down: 2 databases are unavailable. And 1 more issue."
	if got := c.Headline(c.Report()); got != want {
		t.Errorf("%s\nwant %s", got, want)
	}
}
