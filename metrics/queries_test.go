package metrics

import (
	"encoding/json"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

var (
	metricForm  = regexp.MustCompile(`\b((?:quorate|process|go)_[a-z_]+|up)\b(?:\{([^}]*)\})?`)
	matcherForm = regexp.MustCompile(`([a-z_]+) *(?:=~|!~|!=|=) *"`)
	groupedForm = regexp.MustCompile(`\b(?:by|on|without|ignoring) *\(([^)]*)\)|\{\{([a-z_]+)\}\}`)
)

// fromScrape are labels that Prometheus adds, from its configuration or from service discovery.
var fromScrape = []string{"job", "instance", "namespace", "service", "installation"}

// series are the labels of each metric of a page.
func series(page string) map[string]string {
	all := map[string]string{"up": ""}
	for line := range strings.Lines(page) {
		if name, labels, _ := strings.Cut(line[:strings.LastIndexByte(line, ' ')+1], "{"); name != "" && name[0] != '#' {
			all[strings.TrimSpace(name)] += "," + labels
		}
	}
	return all
}

// missing returns what a query, with the legend behind it, names and a page doesn't have.
func missing(all map[string]string, query string) (names []string) {
	known := strings.Join(fromScrape, `="`) + `="`
	for _, m := range metricForm.FindAllStringSubmatch(query, -1) {
		labels, there := all[m[1]]
		if !there {
			names = append(names, m[1])
		}
		known += labels
		for _, label := range matcherForm.FindAllStringSubmatch(m[2], -1) {
			if !slices.Contains(fromScrape, label[1]) && !strings.Contains(labels, label[1]+`="`) {
				names = append(names, m[1]+" "+label[1])
			}
		}
	}
	for _, m := range groupedForm.FindAllStringSubmatch(query, -1) {
		for label := range strings.SplitSeq(m[1]+m[2], ",") {
			if label = strings.TrimSpace(label); !strings.Contains(known, label+`="`) {
				names = append(names, label)
			}
		}
	}
	return names
}

// TestQueries: the page has every metric and label that the dashboard and the alerts name.
func TestQueries(t *testing.T) {
	m := New(func() []GroupFigures { return []GroupFigures{{Group: "1", State: "Follower", LastContact: time.Now()}} },
		func() ServerFigures { return ServerFigures{} })
	m.Build("1", "c", "7")
	m.Command("get").Observe(1, time.Millisecond, true)
	w := httptest.NewRecorder()
	m.Handler().ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	all := series(w.Body.String())

	text, err := os.ReadFile("../packaging/grafana/quorate.json")
	if err != nil {
		t.Fatal(err)
	}
	var dashboard struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr, LegendFormat string }
		}
		Templating struct{ List []struct{ Definition string } }
	}
	if err := json.Unmarshal(text, &dashboard); err != nil {
		t.Fatal(err)
	}
	queries := 0
	for _, p := range dashboard.Panels {
		for _, target := range p.Targets {
			queries++
			if names := missing(all, target.Expr+" "+target.LegendFormat); names != nil {
				t.Errorf("panel %s: there is no %s", p.Title, names)
			}
		}
	}
	for _, v := range dashboard.Templating.List {
		if names := missing(all, v.Definition); names != nil {
			t.Errorf("variable %s: there is no %s", v.Definition, names)
		}
	}
	rules, err := os.ReadFile("../packaging/quorate.rules.yml")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range regexp.MustCompile(`(?m)^ +expr: (.*)$`).FindAllStringSubmatch(string(rules), -1) {
		queries++
		if names := missing(all, e[1]); names != nil {
			t.Errorf("alert %s: there is no %s", e[1], names)
		}
	}
	if queries < 50 {
		t.Errorf("only %d queries were found", queries)
	}
	for query, want := range map[string]string{"quorate_none > 1": "quorate_none", `up{job="a"} * on (grup) quorate_clients{x="1"}`: "quorate_clients x grup",
		`sum by (command) (quorate_clients)`: "command"} {
		if got := strings.Join(missing(all, query), " "); got != want {
			t.Errorf("%s: %q, want %q", query, got, want)
		}
	}
}
