package exporter

import (
	"context"
	"net/http"

	"github.com/hashicorp/go-hclog"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/quorate/quorate/manager/figures"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/survey"
	"github.com/quorate/quorate/regions/roster"
)

// Port is where Prometheus asks.
const Port = 8070

// Cluster is what is shown.
type Cluster interface {
	State() *state.State // nil: this machine isn't in one
	Machine() int
	Figures() *figures.Keeper
	Survey(ctx context.Context) *survey.Survey
	// Unserved returns why clients of a database aren't served, "" if they are.
	Unserved(ctx context.Context, s *state.State, d *state.Database) string
	// Regions returns how these are, by the IDs of databases.
	Regions(ctx context.Context) map[int]*roster.Status
}

// Handler returns the pages: / and /metrics, /v2, and /v2/node of this machine alone.
func Handler(c Cluster, log hclog.Logger) http.Handler {
	mux := http.NewServeMux()
	page := func(pattern string, collect func(*scrape)) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			s := c.State()
			if s == nil {
				http.Error(w, "this machine is not in a cluster", http.StatusServiceUnavailable)
				return
			}
			registry := prometheus.NewRegistry()
			registry.MustRegister(collector(func(out chan<- prometheus.Metric) {
				collect(&scrape{ctx: r.Context(), out: out, c: c, key: "bdb", state: s, present: c.Figures().Present(r.Context()), survey: c.Survey(r.Context()),
					regions: c.Regions(r.Context())})
			}))
			// A metric that can't be shown is no reason to show none.
			promhttp.HandlerFor(registry, promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError, ErrorLog: logger{log}}).ServeHTTP(w, r)
		})
	}
	page("GET /{$}", (*scrape).v1)
	page("GET /metrics", (*scrape).v1)
	page("GET /v2", (*scrape).v2)
	page("GET /v2/node", (*scrape).v2Node)
	return mux
}

// collector is a function that returns metrics. Which there are depends on the databases, so it describes none.
type collector func(chan<- prometheus.Metric)

// Describe implements prometheus.Collector.
func (collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c collector) Collect(out chan<- prometheus.Metric) { c(out) }

type logger struct{ hclog.Logger }

// Println implements promhttp.Logger.
func (l logger) Println(all ...any) { l.Warn("cannot export all metrics", "reason", all) }

// scrape is one request.
type scrape struct {
	ctx     context.Context
	out     chan<- prometheus.Metric
	c       Cluster
	state   *state.State
	present *figures.Present
	survey  *survey.Survey
	regions map[int]*roster.Status
	key     string // the label with a database's number
	bare    bool   // without the labels that all would have on one machine
}

// labels are names and their values, by turns.
type labels []string

// add shows a value.
func (s *scrape) add(kind prometheus.ValueType, name string, v float64, of labels) {
	var names, values []string
	for all := append(labels{"cluster", s.state.Cluster.Name}, of...); len(all) > 1; all = all[2:] {
		if s.shown(all[0]) {
			names, values = append(names, all[0]), append(values, all[1])
		}
	}
	m, err := prometheus.NewConstMetric(prometheus.NewDesc(name, help(name), names, nil), kind, v, values...)
	if err != nil {
		m = prometheus.NewInvalidMetric(prometheus.NewInvalidDesc(err), err)
	}
	s.out <- m
}

func (s *scrape) gauge(name string, v float64, of labels) { s.add(prometheus.GaugeValue, name, v, of) }

// database returns the labels of a database.
func (s *scrape) database(d *state.Database) labels {
	of := labels{s.key, number(d.ID)}
	if s.state.Metrics != nil && s.state.Metrics.Names {
		of = append(of, "bdb_name", d.Wanted.Name)
	}
	return of
}

func truth(is bool) float64 {
	if is {
		return 1
	}
	return 0
}
