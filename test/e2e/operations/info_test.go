package operations

import (
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/oracle"
)

// leftOut lists the INFO fields of redis-server 7.0.15 that Quorate omits, with reasons. Of the
// replica fields, only master_* exist, and they are not compared: a node leads some shards and
// follows others, so it never reports itself as a replica (see TestInfoLeaders).
var leftOut = map[string]string{
	"used_cpu_sys_main_thread":  "all threads serve clients; a redis-server on macOS has no such field either",
	"used_cpu_user_main_thread": "likewise",
}

// ownField matches fields that come from later Redis versions or are specific to Quorate. They
// follow the fields of redis-server 7.0.15.
var ownField = regexp.MustCompile(`^(go|quorate|acl_access_denied|process_memory)_|^client_.*_disconnections$|^(pubsub|watching)_clients$|^total_(watched|blocking)_keys`)

// infoSection is a section of INFO: names and values in their order.
type infoSection struct {
	name   string
	fields [][2]string
}

func parseInfo(t *testing.T, text string) (sections []infoSection) {
	t.Helper()
	for i, part := range strings.Split(strings.TrimSuffix(text, "\r\n"), "\r\n\r\n") {
		lines := strings.Split(strings.TrimSuffix(part, "\r\n"), "\r\n")
		name, ok := strings.CutPrefix(lines[0], "# ")
		if !ok {
			if i == 0 && part == "" {
				return nil
			}
			t.Fatalf("a section begins with %q", lines[0])
		}
		s := infoSection{name: name}
		for _, line := range lines[1:] {
			field, value, ok := strings.Cut(line, ":")
			if !ok {
				t.Fatalf("%s has a line %q", name, line)
			}
			s.fields = append(s.fields, [2]string{field, value})
		}
		sections = append(sections, s)
	}
	return sections
}

// shapes are the number formats of Redis. The first match applies.
var shapes = []struct {
	name string
	form *regexp.Regexp
}{
	{"integer", regexp.MustCompile(`^-?\d+$`)},
	{"two decimals", regexp.MustCompile(`^-?\d+\.\d\d$`)},
	{"three decimals", regexp.MustCompile(`^-?\d+\.\d{3}$`)},
	{"six decimals", regexp.MustCompile(`^\d+\.\d{6}$`)},
	{"percentage", regexp.MustCompile(`^\d+\.\d\d%$`)},
	{"size", regexp.MustCompile(`^(\d+B|\d+\.\d\d[KMGTP])$`)},
}

// shape returns the format of a value, or of each part of a value such as calls=1,usec=2.
func shape(value string) string {
	if strings.Contains(value, "=") {
		parts := strings.Split(value, ",")
		for i, part := range parts {
			name, v, _ := strings.Cut(part, "=")
			parts[i] = name + "=" + shape(v)
		}
		return strings.Join(parts, ",")
	}
	for _, s := range shapes {
		if s.form.MatchString(value) {
			return s.name
		}
	}
	return "text"
}

// ackStat is the suffix of the fields for a command that replicas send every second, and that may
// not have arrived yet.
const ackStat = "_replconf"

// compareInfo compares sections, field names, their order and value formats. It sorts the names
// that Redis lists in hash table order.
func compareInfo(t *testing.T, ours, theirs []infoSection) {
	t.Helper()
	names := func(sections []infoSection) (out []string) {
		for _, s := range sections {
			if s.name != "Quorate" {
				out = append(out, s.name)
			}
		}
		return out
	}
	if got, want := names(ours), names(theirs); !slices.Equal(got, want) {
		t.Errorf("sections %q, in Redis %q", got, want)
		return
	}
	for i, s := range theirs {
		var want, got []string
		forms := map[string]string{}
		for _, f := range s.fields {
			if leftOut[f[0]] == "" && !strings.HasSuffix(f[0], ackStat) {
				want = append(want, f[0])
				forms[f[0]] = shape(f[1])
			}
		}
		own := false
		for _, f := range ours[i].fields {
			if strings.HasSuffix(f[0], ackStat) {
				continue
			}
			// These fields come from later versions.
			if f[0] == "expired_fields" || f[0] == "expired_subkeys" || f[0] == "acl_access_denied_db" || strings.HasPrefix(f[0], "listener") {
				continue
			}
			if ownField.MatchString(f[0]) {
				own = true
				continue
			}
			if own {
				t.Errorf("%s: %s stands behind a field that Redis doesn't have", s.name, f[0])
			}
			got = append(got, f[0])
			if form := forms[f[0]]; form != "text" && form != shape(f[1]) {
				t.Errorf("%s: %s is %q, in Redis it is: %s", s.name, f[0], f[1], form)
			}
		}
		if s.name == "Commandstats" || s.name == "Latencystats" {
			slices.Sort(want)
			slices.Sort(got)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s has\n%q, in Redis\n%q", s.name, got, want)
		}
	}
}

// TestInfoAsRedis compares INFO with that of redis-server 7.0.15, by section, name, order and form.
func TestInfoAsRedis(t *testing.T) {
	t.Parallel()
	e2e.Tool(t, "redis-server")
	for _, c := range []struct {
		name     string
		args     []string
		replicas bool
	}{
		{name: "plain"},
		{name: "cluster", args: []string{"--cluster-enabled", "yes"}},
		{name: "appendonly", args: []string{"--appendonly", "yes"}},
		{name: "replica", replicas: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			cluster := len(c.args) > 0 && c.args[0] == "--cluster-enabled"
			args := c.args
			if cluster {
				args = nil
			}
			theirs := harness.New(t, harness.Options{Kind: harness.Redis{}, Nodes: 1, Args: c.args}).Addr(0)
			ours := harness.New(t, harness.Options{Kind: harness.Quorate{Cluster: cluster}, Nodes: 1, Args: args}).Addr(0)
			if c.replicas {
				attachReplica(t, ours)
				attachReplica(t, theirs)
			}
			ask := func(addr string) func(args ...string) string {
				conn := e2e.Dial(t, addr, e2e.ReplyTimeout)
				return func(args ...string) string { return string(e2e.Do(t, conn, args...).Str) }
			}
			us, them := ask(ours), ask(theirs)
			for _, do := range []func(...string) string{us, them} {
				if !cluster {
					do("SET", "k", "v")
					do("SET", "l", "v", "EX", "1000")
				}
				do("CONFIG", "RESETSTAT")
				do("CONFIG", "GET", "save")
				do("PING")
			}
			for _, sections := range []string{"", "everything", "all", "default", "server CPU", "latencystats", "commandstats errorstats",
				"Keyspace nosuch", "modules", "nosuch", "default commandstats"} {
				t.Run(sections, func(t *testing.T) {
					args := append([]string{"INFO"}, strings.Fields(sections)...)
					ours := us(args...)
					if sections == "everything" { // The oracle has no search module. See TestInfoSearch.
						ours, _, _ = strings.Cut(ours, "\r\n# Search\r\n")
					}
					compareInfo(t, parseInfo(t, ours), parseInfo(t, oracle.InfoWithModules(them(args...))))
				})
			}
		})
	}
}

// attachReplica starts redis-server as a replica, and waits until the primary reports it.
func attachReplica(t *testing.T, addr string) {
	t.Helper()
	host, port, err := net.SplitHostPort(addr)
	e2e.Must(t, err)
	harness.New(t, harness.Options{Kind: harness.Redis{}, Nodes: 1, Args: []string{"--replicaof", host, port}})
	e2e.Eventually(t, "a replica is online", func() error {
		r, err := e2e.Ask(addr, "INFO", "replication")
		if err == nil && !strings.Contains(string(r.Str), "state=online") {
			err = fmt.Errorf("%s", r.Str)
		}
		return err
	})
}

// TestInfoCounts compares the counters that must match redis-server's after the same commands.
func TestInfoCounts(t *testing.T) {
	e2e.Tool(t, "redis-server")
	theirs := harness.New(t, harness.Options{Kind: harness.Redis{}, Nodes: 1}).Addr(0)
	figures := func(addr string) string {
		conn := e2e.Dial(t, addr, e2e.ReplyTimeout)
		e2e.Do(t, conn, "CONFIG", "SET", "latency-tracking-info-percentiles", "0 25.5 100")
		e2e.Do(t, conn, "CONFIG", "RESETSTAT")
		for range 10 {
			e2e.Do(t, conn, "PING")
		}
		var out []string
		for _, s := range parseInfo(t, string(e2e.Do(t, conn, "INFO", "stats").Str)) {
			for _, f := range s.fields {
				if strings.HasPrefix(f[0], "total_") && f[0] != "total_connections_received" && f[0] != "total_net_output_bytes" {
					out = append(out, f[0]+"="+f[1])
				}
			}
		}
		latency := func() {
			for _, s := range parseInfo(t, string(e2e.Do(t, conn, "INFO", "latencystats").Str)) {
				for _, f := range s.fields {
					out = append(out, f[0]+":"+shape(f[1]))
				}
			}
			calls := e2e.Do(t, conn, "LATENCY", "HISTOGRAM", "ping")
			if len(calls.Elems) > 0 {
				calls = calls.Elems[1].Elems[1]
			}
			out = append(out, fmt.Sprintf("histogram: %s", calls.Raw))
		}
		e2e.Do(t, conn, "CONFIG", "RESETSTAT")
		e2e.Do(t, conn, "PING")
		latency()
		e2e.Do(t, conn, "CONFIG", "SET", "latency-tracking", "no")
		e2e.Do(t, conn, "PING")
		latency()
		e2e.Do(t, conn, "CONFIG", "SET", "latency-tracking", "yes", "latency-tracking-info-percentiles", "")
		e2e.Do(t, conn, "CONFIG", "RESETSTAT")
		latency()
		slices.Sort(out)
		return strings.Join(out, "\n")
	}
	if got, want := figures(e2e.StartStandalone(t).Addr(0)), figures(theirs); got != want {
		t.Errorf("%s\nin Redis\n%s", got, want)
	}
}

// TestInfoRates checks that instantaneous rates rise under load and fall afterwards, and that peak
// memory also covers the time between INFO calls.
func TestInfoRates(t *testing.T) {
	addr := e2e.StartStandalone(t).Addr(0)
	conn := e2e.Dial(t, addr, e2e.ReplyTimeout)
	value := strings.Repeat("v", 4096)
	const large = 8 << 20
	e2e.Do(t, conn, "SET", "large", strings.Repeat("v", large))
	rate := func(name string) float64 {
		kbps, err := strconv.ParseFloat(e2e.InfoField(e2e.Text(t, addr, "INFO", "stats"), "instantaneous_"+name), 64)
		e2e.Must(t, err)
		return kbps
	}
	const busy = 50 // in kbps, well above the test's own INFO traffic
	e2e.Eventually(t, "traffic has rates", func() error {
		for range 100 {
			e2e.Do(t, conn, "ECHO", value)
		}
		if in, out, ops := rate("input_kbps"), rate("output_kbps"), rate("ops_per_sec"); in < busy || out < busy || ops == 0 {
			return fmt.Errorf("%v %v %v", in, out, ops)
		}
		return nil
	})
	e2e.Eventually(t, "the traffic has ended", func() error {
		if in := rate("input_kbps"); in >= busy {
			return fmt.Errorf("%v", in)
		}
		return nil
	})
	e2e.Do(t, conn, "DEL", "large")
	if used, peak := e2e.InfoNumber(t, addr, "memory", "used_memory"), e2e.InfoNumber(t, addr, "memory", "used_memory_peak"); used >= large || peak < large {
		t.Errorf("%d bytes are used, %d were at the peak", used, peak)
	}
}

// TestInfoLeaders checks that a cluster node reports the state of its links to the leaders that it
// follows.
func TestInfoLeaders(t *testing.T) {
	t.Parallel()
	c := e2e.StartCluster(t)
	link := func(addr string) map[string]string {
		out := map[string]string{}
		r, err := e2e.Ask(addr, "INFO", "replication")
		if err != nil {
			return nil
		}
		for _, s := range parseInfo(t, string(r.Str)) {
			for _, f := range s.fields {
				out[f[0]] = f[1]
			}
		}
		return out
	}
	expect := func(addr, status string) {
		t.Helper()
		e2e.Eventually(t, "the link is "+status, func() error {
			l := link(addr)
			i := c.Index(net.JoinHostPort(l["master_host"], l["master_port"]))
			if l["role"] != "master" || l["master_link_status"] != status || i < 0 || c.Addr(i) == addr {
				return fmt.Errorf("%s: %v", addr, l)
			}
			if down := l["master_link_down_since_seconds"]; (status == "down") != (shape(down) == "integer") || (status == "down") != (l["master_last_io_seconds_ago"] == "-1") {
				return fmt.Errorf("%s: %v", addr, l)
			}
			return nil
		})
	}
	followers := 0
	for _, addr := range c.Addrs() {
		if link(addr)["master_host"] != "" {
			followers++
			expect(addr, "up")
		}
	}
	if followers < 2 {
		t.Errorf("%d nodes follow a leader", followers)
	}
	e2e.Pause(t, c, 1, 2)
	expect(c.Addr(0), "down")
	e2e.Resume(t, c, 1, 2)
	e2e.Eventually(t, "it is up again, or leads", func() error {
		if l := link(c.Addr(0)); l["master_link_status"] == "down" {
			return fmt.Errorf("%v", l)
		}
		return nil
	})
}
