// Package queries tests that the dashboards and alerts of packaging ask for what there is: each expression is read as Prometheus reads it, and looked up
// among the metrics of a manager with a database, which it starts.
package queries

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"github.com/quorate/quorate/test/poll"
)

// portOffset has the test's manager stand beside others at 127.0.0.1.
const portOffset = 730

// started is a manager with a database that has had some traffic.
type started struct {
	t       *testing.T
	program string
	dir     string
}

func start(t *testing.T) *started {
	program := os.Getenv("QUORATE_BIN")
	if program == "" {
		program = "../../bin/quorate"
	}
	program, err := filepath.Abs(program)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(program); err != nil {
		t.Skip("there is no program: make build, or set QUORATE_BIN")
	}
	dir, err := os.MkdirTemp("", "q") // sockets have short paths
	if err != nil {
		t.Fatal(err)
	}
	s := &started{t, program, dir}
	m := exec.Command(program, "manager", "--dir", dir, "--address", "127.0.0.1", "--port-offset", fmt.Sprint(portOffset), "--memory", "1gb")
	m.Stdout, m.Stderr = os.Stderr, os.Stderr
	if err := m.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = m.Process.Signal(syscall.SIGTERM)
		_ = m.Wait()
		files, _ := filepath.Glob(filepath.Join(dir, "servers/*/pid"))
		for _, f := range files { // servers go on without their manager
			b, _ := os.ReadFile(f)
			pid := 0
			if _, err := fmt.Sscan(string(b), &pid); err == nil && pid > 1 {
				_ = syscall.Kill(pid, syscall.SIGKILL)
			}
		}
		_ = os.RemoveAll(dir)
	})
	s.until("the manager runs", func() error { return s.run("create", "--user", "a@example.com") })
	vault := filepath.Join(dir, "vault")
	s.until("there is a database", func() error {
		return s.run("database", "create", "db-1", "--memory", "20mb", "--port", "12000", "--backup-to", vault, "--backup-continuous")
	})
	s.until("it has had traffic", s.use)
	return s
}

func (s *started) run(args ...string) error {
	c := exec.Command(s.program, append([]string{"manager"}, append(args, "--dir", s.dir)...)...)
	c.Env = append(os.Environ(), "QUORATE_MANAGER_PASSWORD=password-1")
	out, err := c.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", args, err, out)
	}
	return err
}

// until waits for something.
func (s *started) until(what string, done func() error) {
	s.t.Helper()
	poll.NoError(s.t, time.Minute, what, done)
}

// use sends a command of each kind.
func (s *started) use() error {
	c, err := net.DialTimeout("tcp", fmt.Sprint("127.0.0.1:", 12000+portOffset), time.Second)
	if err != nil {
		return err
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(5 * time.Second))
	if _, err := c.Write([]byte("SET a 1\r\nGET a\r\nPING\r\n")); err != nil {
		return err
	}
	b := make([]byte, 100)
	n, err := c.Read(b)
	if err == nil && b[0] == '-' {
		err = errors.New(string(b[:n]))
	}
	return err
}

// series are all metrics of a page with their labels.
type series []map[string]string

func read(page string) (all series, err error) {
	p := expfmt.NewTextParser(model.UTF8Validation)
	families, err := p.TextToMetricFamilies(strings.NewReader(page))
	for name, family := range families {
		for _, m := range family.GetMetric() {
			endings := []string{""}
			if family.GetType() == dto.MetricType_HISTOGRAM {
				endings = []string{"_bucket", "_sum", "_count"}
			}
			for _, ending := range endings {
				one := map[string]string{labels.MetricName: name + ending, "job": "quorate", "instance": "a", "le": "1"}
				for _, l := range m.GetLabel() {
					one[l.GetName()] = l.GetValue()
				}
				all = append(all, one)
			}
		}
	}
	return all, err
}

// manager returns the metrics of port 8070.
func (s *started) manager() (all series) {
	c := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}} // of this test's own manager
	s.until("the metrics have a latency", func() error {
		r, err := c.Get(fmt.Sprintf("https://127.0.0.1:%d/metrics", 8070+portOffset))
		if err != nil {
			return err
		}
		defer r.Body.Close()
		page, err := io.ReadAll(r.Body)
		if err == nil && !strings.Contains(string(page), "bdb_avg_latency{") {
			return errors.Join(errors.New("there is none"), s.use())
		}
		if err == nil {
			all, err = read(string(page))
		}
		return err
	})
	return all
}

// server returns the metrics of the database's own server, once it has a log archive.
func (s *started) server() (all series) {
	sockets, _ := filepath.Glob(filepath.Join(s.dir, "servers/database-1-*/op"))
	if len(sockets) != 1 {
		s.t.Fatalf("the database's servers are %v", sockets)
	}
	s.until("the server has a log archive", func() error {
		ctx, cancel := context.WithTimeout(s.t.Context(), 10*time.Second)
		defer cancel()
		out, err := exec.CommandContext(ctx, s.program, "cli", "-s", sockets[0], "INFO", "metrics").Output()
		if err != nil {
			return err
		}
		if !strings.Contains(string(out), "quorate_archive_") {
			return errors.New("there are no archive metrics")
		}
		all, err = read(strings.ReplaceAll(string(out), "\r", ""))
		return err
	})
	return all
}

var variable = regexp.MustCompile(`\$\w+`)

// missing returns which parts of an expression nothing answers.
func (all series) missing(expr, legend string) (gone []string) {
	expr = strings.ReplaceAll(expr, "$__rate_interval", "5m")
	e, err := parser.NewParser(parser.Options{}).ParseExpr(variable.ReplaceAllString(expr, ".+"))
	if err != nil {
		return []string{err.Error()}
	}
	known, unknown := map[string]bool{}, false // labels
	parser.Inspect(e, func(n parser.Node, _ []parser.Node) error {
		v, ok := n.(*parser.VectorSelector)
		if !ok {
			return nil
		}
		found := false
		for _, one := range all {
			matches := true
			for _, m := range v.LabelMatchers {
				matches = matches && m.Matches(one[m.Name])
			}
			if matches {
				found = true
				for name := range one {
					known[name] = true
				}
			}
		}
		if !found && !rare.MatchString(v.Name) {
			gone = append(gone, v.String())
		}
		unknown = unknown || !found
		return nil
	})
	for _, name := range regexp.MustCompile(`\{\{(\w+)\}\}`).FindAllStringSubmatch(legend, -1) {
		if !known[name[1]] && !unknown {
			gone = append(gone, "label "+name[1])
		}
	}
	return gone
}

// rare are metrics of a server that this one can't have: of a cluster with several nodes, and of TLS.
var rare = regexp.MustCompile(`^quorate_(group_last_contact_seconds|tls_)|^quorate_command_errors_total`)

// TestQueries: every expression finds something.
func TestQueries(t *testing.T) {
	s := start(t)
	for name, all := range map[string]series{"quorate": s.server(), "quorate-manager": s.manager()} {
		all = append(all, map[string]string{labels.MetricName: "up", "job": name, "instance": "a"}) // Prometheus adds it
		count := 0
		check := func(where, expr, legend string) {
			count++
			for _, gone := range all.missing(expr, legend) {
				t.Errorf("%s: nothing answers %s", where, gone)
			}
		}
		text, err := os.ReadFile("../grafana/" + name + ".json")
		if err != nil {
			t.Fatal(err)
		}
		var dashboard struct {
			Panels []struct {
				Title   string
				Targets []struct{ Expr, LegendFormat string }
			}
		}
		if err := json.Unmarshal(text, &dashboard); err != nil {
			t.Fatal(err)
		}
		for _, p := range dashboard.Panels {
			for _, target := range p.Targets {
				check(name+".json, "+p.Title, target.Expr, target.LegendFormat)
			}
		}
		text, err = os.ReadFile("../" + name + ".rules.yml")
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range regexp.MustCompile(`(?m)^ +expr: (.*)$`).FindAllStringSubmatch(string(text), -1) {
			check(name+".rules.yml", e[1], "")
		}
		if count < 30 {
			t.Errorf("%s: only %d expressions were found", name, count)
		}
	}
	if gone := (series{{labels.MetricName: "a", "b": "c"}}).missing(`a{b="d"} + a{b=~"$x"} + e`, ""); len(gone) != 2 {
		t.Errorf("what isn't there is missed as %q", gone)
	}
	if gone := (series{{labels.MetricName: "a", "b": "c"}}).missing("a", "{{b}} {{f}}"); len(gone) != 1 {
		t.Errorf("labels that aren't there are missed as %q", gone)
	}
}
