package rest

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/state"
)

// TestReadWanted: requests become what is wanted, or are refused with the field that is wrong. The first one is the course's.
func TestReadWanted(t *testing.T) {
	for body, want := range map[string]string{
		`{"name":"db-1","memory_size":52428800,"sharding":false,"shards_count":1,"type":"redis","proxy_policy":"single","shards_placement":"dense","port":12000}`: "",
		`{"name":"a","memory_size":0}`: "",
		`{"name":"a","tags":[{"key":"env","value":"<b>&"}],"bigstore":false,"status":"active","aof_policy":"appendfsync-every-sec"}`: "",
		`{"name":"a","bigstore":true}`:                                          "bigstore supports only the value false",
		`{"name":"a","nonsense":1}`:                                             `unsupported database field "nonsense"`,
		`{"name":"a\nb"}`:                                                       "name",
		`{"name":"<script>"}`:                                                   "name",
		`{"name":"` + strings.Repeat("a", 64) + `"}`:                            "name",
		`{"name":"-a"}`:                                                         "name",
		`{}`:                                                                    "name is required",
		`{"name":"a","memory_size":1}`:                                          "memory_size",
		`{"name":"a","memory_size":-5}`:                                         "memory_size",
		`{"name":"a","memory_size":"1gb"}`:                                      "memory_size",
		`{"name":"a","memory_size":1e99}`:                                       "memory_size",
		`{"name":"a","port":80}`:                                                "port",
		`{"name":"a","port":70000}`:                                             "port",
		`{"name":"a","sharding":false,"shards_count":4}`:                        "shards_count",
		`{"name":"a","shards_count":0}`:                                         "shards_count",
		`{"name":"a","shards_count":100000}`:                                    "shards_count",
		`{"name":"a","shards_placement":"near"}`:                                "shards_placement",
		`{"name":"a","eviction_policy":"x\r\nslaveof a 1"}`:                     "eviction_policy",
		`{"name":"a","rack_aware":true}`:                                        "rack_aware",
		`{"name":"a","data_persistence":"x"}`:                                   "data_persistence",
		`{"name":"a","snapshot_policy":[{"secs":-1,"writes":1}]}`:               "snapshot_policy",
		`{"name":"a","tags":[{"key":"k","value":"1"},{"key":"k","value":"2"}]}`: "tags",
		`{"name":"a","tls_mode":"enabled","enforce_client_authentication":"enabled"}`:               "authentication_ssl_client_certs",
		`{"name":"a","tls_mode":"enabled","authentication_ssl_client_certs":[{"client_cert":"x"}]}`: "certificate",
		`{"name":"a","tls_key":"x"}`:                       "tls_key requires tls_certificate",
		`{"name":"a","tls_certificate":"x","tls_key":"x"}`: "invalid certificate or key",
		`[1]`: "JSON", `{"name":`: "JSON", ``: "JSON", `null`: "name is required",
		`{"name":"a","authentication_redis_pass":4711}`: "authentication_redis_pass: expected a JSON string",
		`{"name":"a","data_persistence":""}`:            "data_persistence", `{"name":"a","aof_policy":""}`: "aof_policy",
		// What isn't had here is refused, and not made as something else.
		`{"name":"a","type":"memcached"}`:       `type supports only the value "redis"`,
		`{"name":"a","redis_version":"8.2"}`:    "8.0",
		`{"name":"a","version":"8.0.99"}`:       "8.0",
		`{"name":"a","redis_version":"newest"}`: "8.0",
		`{"name":"a","redis_version":"7.2"}`:    "", `{"name":"a","redis_version":"6.0","version":"6.0.6"}`: "", `{"name":"a","redis_version":"5.0-big"}`: "",
		`{"name":"a","open_to_all":false}`:                                   "open_to_all",
		`{"name":"a","memory_size":20000000,"memory_size_per_copy":5000000}`: "memory_size_per_copy",
		`{"name":"a","persistence":"aof"}`:                                   "", `{"name":"a","persistence":"x"}`: "persistence",
		// Numbers as Python and JavaScript write them; and errors have no words of the library that reads them.
		`{"name":"a","memory_size":209715200.0,"port":1.2e4}`: "", `{"name":"a","memory_size":20000000.5}`: "memory_size: 20000000.5 is not an integer",
		`{"name":"a","memory_size":"10mb"}`:                          `memory_size: "10mb" is not an integer`,
		`{"name":"a","tags":"team=shop"}`:                            `tags: "team=shop" is not a list such as [{"key":"team","value":"shop"}]`,
		`{"name":"a","replication":"yes"}`:                           `replication: "yes" is not true or false`,
		`{"name":"a","shard_key_regex":[{"regex":"x"}]}`:             "must contain a group (?<tag>...)",
		`{"name":"a","module_list":[ ]}`:                             "",
		`{"name":"a","module_list":[{"module_name":"rejson"}]}`:      "",
		`{"name":"a","module_list":[{"module_name":"search"}]}`:      "",
		`{"name":"a","module_list":[{"module_name":"graph"}]}`:       `"graph" is not supported`,
		`{"module_list":[{"module_id":"ReJSON","module_args":"x"}]}`: "module_args",
		`{"name":"a","memory_size":1048576,"replication":true}`:      "2MB",
		"{\"name\":\"a\",\"authentication_redis_pass\":\"p\xe4ss\"}": "UTF-8",
	} {
		w := defaults()
		w.Port = 12000
		err := readWanted([]byte(body), &w)
		if problem := w.Check(); err == nil && problem != nil {
			err = problem
		}
		switch {
		case want == "" && err != nil:
			t.Errorf("%s: %v", body, err)
		case want != "" && (err == nil || !strings.Contains(err.Error(), want)):
			t.Errorf("%s: %v, want something about %s", body, err, want)
		}
		if err != nil && strings.Contains(err.Error(), "4711") {
			t.Errorf("it shows a password: %v", err)
		}
		if err != nil && (strings.Contains(err.Error(), "json:") || strings.Contains(err.Error(), "Go ")) {
			t.Errorf("%s: people don't know what this is: %v", body, err)
		}
		var p *state.Problem
		var bad *route.Malformed
		if err != nil && !errors.As(err, &bad) && (!errors.As(err, &p) || p.Code == "") {
			t.Errorf("%s: programs can't read %v", body, err)
		}
	}
}

// TestNull: a field that is null is one that is missing. Scripts send it for a variable that isn't set.
func TestNull(t *testing.T) {
	was := state.Wanted{Name: "a", Port: 12000, Size: 1 << 30, Replicated: true, Shards: 4, Dense: true, Zones: true, Cluster: true, Eviction: "noeviction", Sync: "everysec",
		Save: []state.Save{{Seconds: 60, Writes: 1}}, Passwords: []string{"hash"}, Clients: 5, TLS: true, Certificates: []string{"x"},
		Shown: &state.Identity{Certificate: "a certificate", Key: "its key"}, Tags: []state.Tag{{Key: "a", Value: "b"}}}
	for _, closed := range []bool{false, true} {
		was.Closed = closed
		names := slices.Concat(slices.Collect(maps.Keys(writable)), slices.Collect(maps.Keys(fixed)), readOnly, []string{"uid", "unknown"})
		all := map[string]any{}
		for _, name := range names {
			all[name] = nil
			got := was
			if err := readWanted(fmt.Appendf(nil, `{%q: null}`, name), &got); err != nil || !reflect.DeepEqual(got, was) {
				t.Errorf("%s: %v, and %+v became %+v", name, err, was, got)
			}
		}
		body, err := json.Marshal(all)
		if err != nil {
			t.Fatal(err)
		}
		got := was
		if err := readWanted(body, &got); err != nil || !reflect.DeepEqual(got, was) {
			t.Errorf("all fields: %v, and %+v became %+v", err, was, got)
		}
	}
}

// TestSentBack: what the API answers can be sent back whole, as some clients do, and changes nothing.
func TestSentBack(t *testing.T) {
	s := state.New("id", "cluster.local", time.Unix(0, 0))
	for _, w := range []state.Wanted{
		{Name: "a", Port: 12000, Shards: 1, Eviction: "volatile-lru", Sync: "always"},
		{Name: "a", Port: 12000, AnyPort: true, Size: 1 << 30, Replicated: true, Shards: 4, Dense: true, Zones: true, Eviction: "noeviction", Sync: "everysec",
			Save: []state.Save{{Seconds: 60, Writes: 1}}, Clients: 5, Closed: true, Tags: []state.Tag{{Key: "a", Value: "b"}}},
		{Name: "a", Port: 12000, Shards: 1, Eviction: "volatile-lru", Sync: "no", TLS: true, Shown: &state.Identity{Certificate: "a certificate", Key: "never answered"}},
	} {
		b, err := json.Marshal(database(s, &state.Database{ID: 1, Wanted: w}))
		if err != nil {
			t.Fatal(err)
		}
		got := w
		if err := readWanted(b, &got); err != nil {
			t.Errorf("%s: %v", b, err)
		}
		if len(got.Save) == 0 {
			got.Save = nil
		}
		if len(got.Tags) == 0 {
			got.Tags = nil
		}
		if !reflect.DeepEqual(got, w) {
			t.Errorf("%+v became %+v", w, got)
		}
	}
}

// TestRedisVersion: a database is said to be of the version that its servers name by default.
func TestRedisVersion(t *testing.T) {
	cfg, err := config.Load(config.Invocation{}, nil, config.Options{})
	if err != nil {
		t.Fatal(err)
	}
	is := cfg.Current().RedisVersion
	d := database(state.New("id", "cluster.local", time.Unix(0, 0)), &state.Database{ID: 1})
	if d["version"] != is || !strings.HasPrefix(is, fmt.Sprint(d["redis_version"], ".")) {
		t.Errorf("%v and %v, while servers say %s", d["version"], d["redis_version"], is)
	}
}

// TestSnapshotSync checks that snapshots imply everysec only if the request has no aof_policy.
func TestSnapshotSync(t *testing.T) {
	w := defaults()
	w.Shards, w.Save = 1, []state.Save{{Seconds: 60, Writes: 1}}
	shown, err := json.Marshal(database(state.New("id", "cluster.local", time.Now()), &state.Database{ID: 1, Wanted: w}))
	if err != nil {
		t.Fatal(err)
	}
	if err := readWanted(shown, &w); err != nil || w.Sync != "always" {
		t.Errorf("after sending the response back: %s, %v", w.Sync, err)
	}
	if err := readWanted([]byte(`{"data_persistence":"snapshot"}`), &w); err != nil || w.Sync != "everysec" {
		t.Errorf("without aof_policy: %s, %v", w.Sync, err)
	}
}

// TestDurability checks that the description promises no more than the sync policy gives.
func TestDurability(t *testing.T) {
	for policy, want := range map[string]string{"always": "write is on the disk", "everysec": "within a second", "no": "operating system"} {
		if got := durability(nil, &state.Database{Wanted: state.Wanted{Sync: policy}}); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q in it", policy, got, want)
		}
	}
}

// TestAOFSync checks that switching to aof syncs every write, unless aof_policy selects otherwise.
func TestAOFSync(t *testing.T) {
	const aof, snapshot = `{"data_persistence":"aof"}`, `{"data_persistence":"snapshot"}`
	const everySecond = `{"data_persistence":"aof","aof_policy":"appendfsync-every-sec"}`
	for _, c := range []struct{ first, second, want string }{
		{snapshot, aof, "always"},
		{snapshot, `{"data_persistence":"aof","snapshot_policy":[]}`, "always"},
		{`{"data_persistence":"disabled"}`, aof, "always"},
		{snapshot, everySecond, "everysec"},
		{everySecond, aof, "everysec"},
	} {
		w := defaults()
		for _, body := range []string{c.first, c.second} {
			if err := readWanted([]byte(body), &w); err != nil {
				t.Fatal(err)
			}
		}
		if w.Sync != c.want {
			t.Errorf("%s, then %s: got %s, want %s", c.first, c.second, w.Sync, c.want)
		}
	}
}
