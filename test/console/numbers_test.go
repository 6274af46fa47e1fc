package console

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// The known load: from each of three clients, this many pairs of INCR and GET per second.
const (
	pairsPerSecond = 20
	totalRate      = 3 * 2 * pairsPerSecond
	hotKey         = "a" // in slot 15495, and so in the last shard
	ballast        = 4 << 20
)

// topologies are the databases of the tests. Their IDs start at 1, and their ports at 12001.
var topologies = []struct{ name, settings string }{
	{"witness", `"replication":true`},
	{"relayed", `"tls_mode":"enabled"`}, // on one machine, so the other two relay its clients
	{"sharded", `"replication":true,"shards_count":4`},
	{"cluster", `"replication":true,"oss_cluster":true`},
}

// TestOperations uses one cluster, with a database of each topology, for everything that needs one.
func TestOperations(t *testing.T) {
	all := start(t, 3)
	b := open(t)
	b.setUp(all)
	b.clean("create_cluster")
	for i, db := range topologies {
		b.ask(all[0], http.MethodPost, "/v1/bdbs", fmt.Sprintf(`{"name":%q,"port":%d,"memory_size":104857600,%s}`, db.name, 12001+i, db.settings))
	}
	b.answers(all[0], "/v1/bdbs?fields=status", `^\[(\{"status":"active"\},?){4}\]`)
	for _, step := range []struct {
		name string
		run  func(*browser, []*machine)
	}{
		{"numbers", (*browser).numbers}, {"settings", (*browser).courseSettings}, {"data", (*browser).data},
		{"captures", (*browser).captures}, {"indexes", (*browser).indexes},
		{"data rights", (*browser).dataRights}, {"exports", (*browser).exports}, {"outage", (*browser).outage},
	} {
		t.Run(step.name, func(t *testing.T) {
			b := b.another(t)
			b.login(all[0], user, password)
			step.run(b, all)
		})
	}
}

// connect returns a client of a database at one machine. With TLS, it verifies the machine's address.
func (b *browser) connect(m *machine, uid int) redis.UniversalClient {
	b.t.Helper()
	options := &redis.UniversalOptions{Addrs: []string{fmt.Sprint(m.address, ":", 12000+uid)}, PoolSize: 1, ReadTimeout: patience}
	switch topologies[uid-1].name {
	case "cluster":
		options.IsClusterMode = true
	case "relayed":
		ca, err := os.ReadFile(filepath.Join(m.Dir(), "ca.pem"))
		if err != nil {
			b.t.Fatal(err)
		}
		options.TLSConfig = &tls.Config{RootCAs: x509.NewCertPool()}
		options.TLSConfig.RootCAs.AppendCertsFromPEM(ca)
	}
	c := redis.NewUniversalClient(options)
	b.t.Cleanup(func() { _ = c.Close() }) // the test may have killed its server
	b.wait("the database accepts clients", func() error { return c.Exists(b.ctx, hotKey).Err() })
	return c
}

// load keeps the known rate until ctx ends, and catches up after a delay. It returns how many writes it sent.
func load(ctx context.Context, c redis.UniversalClient) (sent int64, err error) {
	tick, whole := time.NewTicker(200*time.Millisecond), context.WithoutCancel(ctx)
	defer tick.Stop()
	for began := time.Now(); ctx.Err() == nil && err == nil; <-tick.C {
		writes, reads := c.Pipeline(), c.Pipeline()
		for ; float64(sent) < time.Since(began).Seconds()*pairsPerSecond; sent++ {
			writes.Incr(whole, hotKey)
			reads.Get(whole, hotKey)
		}
		if _, err = writes.Exec(whole); err == nil {
			_, err = reads.Exec(whole)
		}
	}
	return sent, err
}

// near returns an error unless got is within a tenth of want.
func near(what string, got, want float64) error {
	if math.Abs(got-want) <= want/10 {
		return nil
	}
	return fmt.Errorf("%s is %v, want %v", what, got, want)
}

// numbers sends a known load through every machine to every topology, and compares the REST API,
// Prometheus and the console with it.
func (b *browser) numbers(all []*machine) {
	ctx, stop := context.WithCancel(b.ctx)
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	writes := make([]atomic.Int64, len(topologies))
	for i := range topologies {
		for _, m := range all {
			c := b.connect(m, i+1)
			if err := c.SetRange(ctx, "{a}ballast", ballast-1, "x").Err(); err != nil {
				b.t.Fatal(err)
			}
			clients.Go(func() { // ends with ctx
				sent, err := load(ctx, c)
				if writes[i].Add(sent + 1); err != nil {
					b.t.Error(err)
				}
			})
		}
	}
	for i, db := range topologies {
		b.wait("the API has the load of "+db.name, func() error { return b.checkAPI(all[i%3], i+1) })
		b.wait("Prometheus has the load of "+db.name, func() error {
			metric, label := b.scrape(all[i%3], "/metrics"), fmt.Sprintf(`bdb="%d"`, i+1)
			return errors.Join(near("bdb_total_req", metric("bdb_total_req", label), totalRate),
				near("the listeners' requests", metric("listener_total_req", label), totalRate),
				near("the hot shard", metric("quorate_shard_requests_per_second", label+`.*role="master".*-16383"`), totalRate))
		})
		b.press("Databases")
		b.showsNumber(fmt.Sprintf("#db%d .requests", i+1), `\d+`, totalRate)
		b.press(db.name, "10 s")
		b.showsNumber("figcaption", `MB of [\d.]+0([\d.]+)`, ballast>>20)
		b.showsNumber("figcaption", `writes (\d+)`, totalRate/2)
		b.says("p50", "p99")
		b.press("Metrics")
		b.says("Evictions", "Expirations")
		b.press("Shards")
		b.showsNumber(".busiest-shards tbody tr:first-child td", `–16383\n.*\n(\d+)`, totalRate)
	}
	b.press("Cluster")
	b.fill("Left top spot", "Free RAM")
	b.until("the chart is in the top spot", "quorate.text('.spots figcaption b')[0] === 'Free RAM'")
	b.press("Databases")
	b.showsNumber(".graphs .now", `\d+`, float64(len(topologies)*totalRate))
	stop()
	clients.Wait()
	// The caption is read only once, when the table shows that the load has halved.
	b.until("the caption follows the table", fmt.Sprintf(`quorate.text('#db1 .requests')[0] < %d &&
		(quorate.caption ??= +quorate.text('.graphs .now')[0]) < %d`, totalRate/2, 7*totalRate/2))
	for i, db := range topologies {
		b.wait("the counters of "+db.name+" are exact", func() error {
			if got := b.scrape(all[0], "/v2")("endpoint_write_requests", fmt.Sprintf(`db="%d"`, i+1)); got != float64(writes[i].Load()) {
				return fmt.Errorf("%v writes are counted, want %d", got, writes[i].Load())
			}
			return nil
		})
	}
	b.clean()
}

// checkAPI compares the last ten-second interval of a database and its shards with the known load.
func (b *browser) checkAPI(m *machine, uid int) error {
	var databases map[int]map[string]any
	var shards []struct {
		Role      string
		Slots     string `json:"assigned_slots"`
		Intervals []struct {
			Requests float64 `json:"total_req"`
		}
	}
	errs := []error{
		json.Unmarshal([]byte(b.ask(m, http.MethodGet, "/v1/bdbs/stats/last?interval=10sec", "")), &databases),
		json.Unmarshal([]byte(b.ask(m, http.MethodGet, fmt.Sprint("/v1/shards/stats?interval=10sec&parent_uid=", uid), "")), &shards),
	}
	value := func(name string) float64 {
		v, _ := databases[uid][name].(float64) // 0 before the first interval
		return v
	}
	for name, want := range map[string]float64{"read_req": totalRate / 2, "write_req": totalRate / 2, "read_hits": totalRate / 2, "no_of_keys": 2, "used_memory_per_copy": ballast} {
		errs = append(errs, near(name, value(name), want))
	}
	if topologies[uid-1].name != "cluster" { // whose clients open more connections
		errs = append(errs, near("conns", value("conns"), 6)) // go-redis opens a second one for pipelines
	}
	if p50, p99 := value("p50_latency"), value("p99_latency"); p50 <= 0 || p99 < p50 || p50 > 3*value("avg_latency") {
		errs = append(errs, fmt.Errorf("p50 is %v, p99 %v and the mean %v", p50, p99, value("avg_latency")))
	}
	requests := map[bool]float64{}
	for _, s := range shards {
		if len(s.Intervals) > 0 {
			requests[s.Role == "master" && strings.HasSuffix(s.Slots, "-16383")] += s.Intervals[len(s.Intervals)-1].Requests
		}
	}
	return errors.Join(append(errs, near("the hot shard", requests[true], totalRate), near("the other replicas", requests[false], 0))...)
}

// scrape reads a metrics page, and returns a function that adds up the series whose labels match.
func (b *browser) scrape(m *machine, path string) func(name, labels string) float64 {
	b.t.Helper()
	response, err := insecure.Get("https://" + m.address + ":8070" + path)
	if err != nil {
		b.t.Fatal(err)
	}
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	if err != nil {
		b.t.Fatal(err)
	}
	return func(name, labels string) (sum float64) {
		for _, match := range regexp.MustCompile(`(?m)^`+name+`\{.*`+labels+`.*\} (\S+)`).FindAllSubmatch(page, -1) {
			v, _ := strconv.ParseFloat(string(match[1]), 64) // Prometheus's own library wrote it
			sum += v
		}
		return sum
	}
}

// showsNumber waits until the last group of a pattern in some elements' text is near a value.
func (b *browser) showsNumber(selector, pattern string, want float64) {
	b.t.Helper()
	b.wait("the console shows "+pattern, func() error {
		text := b.text(selector)
		match := regexp.MustCompile(pattern).FindStringSubmatch(text)
		if match == nil {
			return errors.New(text)
		}
		got, err := strconv.ParseFloat(match[len(match)-1], 64)
		return errors.Join(err, near(text, got, want))
	})
}
