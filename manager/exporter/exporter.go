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

// Port is the port that Prometheus scrapes.
const Port = 8070

// Cluster supplies the data to export.
type Cluster interface {
	State() *state.State // nil if this machine is not in a cluster
	Machine() int
	Figures() *figures.Keeper
	Survey(ctx context.Context) *survey.Survey
	// Unserved returns why a database is unavailable, or "" if it is available.
	Unserved(ctx context.Context, s *state.State, d *state.Database) string
	// Regions returns the status of each multi-region database, by database ID.
	Regions(ctx context.Context) map[int]*roster.Status
}

// Redis Enterprise has two generations of Prometheus metrics: v1 with precomputed rates, and v2 with
// counters. Both are served, so that dashboards for either work. They call a database "bdb".

// Handler serves the v1 metrics at / and /metrics, the v2 metrics at /v2, and the v2 metrics of
// this machine alone at /v2/node.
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
				collect(&scrape{ctx: survey.ForRequest(r.Context()), out: out, c: c, key: "bdb", state: s,
					present: c.Figures().Present(r.Context()), survey: c.Survey(r.Context()), regions: c.Regions(r.Context())})
			}))
			// One invalid metric must not fail the whole scrape.
			promhttp.HandlerFor(registry, promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError, ErrorLog: logger{log}}).ServeHTTP(w, r)
		})
	}
	page("GET /{$}", (*scrape).v1)
	page("GET /metrics", (*scrape).v1)
	page("GET /v2", (*scrape).v2)
	page("GET /v2/node", (*scrape).v2Node)
	return mux
}

// collector adapts a function to prometheus.Collector. The set of metrics depends on the databases,
// so it is an unchecked collector that describes none in advance.
type collector func(chan<- prometheus.Metric)

// Describe implements prometheus.Collector.
func (collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c collector) Collect(out chan<- prometheus.Metric) { c(out) }

type logger struct{ hclog.Logger }

// Println implements promhttp.Logger.
func (l logger) Println(all ...any) { l.Warn("cannot export all metrics", "reason", all) }

// scrape holds the data for one scrape request.
type scrape struct {
	ctx     context.Context
	out     chan<- prometheus.Metric
	c       Cluster
	state   *state.State
	present *figures.Present
	survey  *survey.Survey
	regions map[int]*roster.Status
	key     string // name of the label with the database ID
	bare    bool   // omit constantLabels
}

// labels holds alternating label names and values.
type labels []string

// add exports a sample with the given labels and the cluster's name.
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

func boolValue(is bool) float64 {
	if is {
		return 1
	}
	return 0
}
