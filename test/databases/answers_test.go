package databases

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorate/quorate/rules"
)

// TestAnswers: nothing else is made than was asked for. What can't be had is refused, and what people may not expect is said in the answer.
func TestAnswers(t *testing.T) {
	w := begin(t, 2)
	send := func(method, path, body string, header ...string) (int, http.Header, string) {
		t.Helper()
		req, err := http.NewRequestWithContext(w.ctx, method, "https://"+w.machines[0].address+":9443"+path, strings.NewReader(body))
		w.must(err)
		req.SetBasicAuth(user, password)
		for i := 0; i < len(header); i += 2 {
			req.Header.Set(header[i], header[i+1])
		}
		resp, err := w.api.Do(req)
		w.must(err)
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		w.must(err)
		return resp.StatusCode, resp.Header, string(text)
	}
	expect := func(method, path, body string, status int, text string, header ...string) {
		t.Helper()
		if is, _, said := send(method, path, body, header...); is != status || !strings.Contains(said, text) {
			t.Errorf("%s %s %.100s: %d %.500s, want %d with %q", method, path, body, is, said, status, text)
		}
	}
	ready := func() {
		t.Helper()
		w.until("the databases are ready", func() error {
			_, _, text := send(http.MethodGet, "/v1/bdbs", "")
			var all []database
			if err := json.Unmarshal([]byte(text), &all); err != nil {
				return err
			}
			for _, d := range all {
				if d.Status != "active" || d.Reason != "" {
					return errors.New(d.Name + " is " + d.Status + ": " + d.Reason)
				}
			}
			return nil
		})
	}

	expect("POST", "/v1/bdbs", `{"uid":7,"name":"a","memory_size":31457280,"port":12000,"authentication_redis_pass":"first"}`, 200, `"notices":[]`)
	expect("POST", "/v1/bdbs", `{"uid":7,"name":"b"}`, 409, "uid_exists")
	expect("POST", "/v1/bdbs", `{"uid":3,"name":"b"}`, 406, "from 8")
	expect("POST", "/v1/bdbs", `{"uid":"x","name":"b"}`, 406, "uid")
	expect("POST", "/v1/bdbs?dry_run", `{"name":"b"}`, 200, `"uid":8`)
	expect("GET", "/v1/bdbs/8", "", 404, "db_not_found")
	expect("POST", "/v1/bdbs?dry_run=false", `{"name":"b"}`, 200, "no memory limit")
	ready()
	expect("PUT", "/v1/bdbs/7", `{"uid":8}`, 406, "uid")
	expect("DELETE", "/v1/bdbs/7?dry_run", "", 406, "dry_run")
	expect("GET", "/v1/bdbs/7", "", 200, `"status":"active"`)

	// What would only fail later is refused at once: another program has the port by which the database's servers would be linked.
	program, args := w.machines[0].command("--port", "22500", "--quorate-metrics-port", "0", "--dir", t.TempDir())
	other := exec.Command(program, args...)
	w.must(other.Start())
	defer func() { _, _ = other.Process.Kill(), other.Wait() }() // it has no data
	w.until("another program runs", func() error {
		c, err := net.Dial("tcp", w.machines[0].address+":22500")
		if err == nil {
			err = c.Close()
		}
		return err
	})
	expect("POST", "/v1/bdbs", `{"name":"c","port":12500}`, 406, "port 22500 is in use on node 1, but a database on port 12500 needs it")

	// A page of another site has a browser send a request with the password that it remembers.
	expect("POST", "/v1/bdbs", `{"name":"c"}`, 403, "cross_origin", "Origin", "https://other.example", "Sec-Fetch-Site", "cross-site", "Content-Type", "text/plain")
	expect("GET", "/v1/bdbs/9", "", 404, "db_not_found")

	expect("PATCH", "/v1/bdbs/7", "{}", 405, "GET, PUT, DELETE")
	if status, header, _ := send("OPTIONS", "/v1/bdbs", ""); status != 204 || header.Get("Allow") != "GET, POST" {
		t.Errorf("OPTIONS: %d %s", status, header.Get("Allow"))
	}
	expect("POST", "/v1/nothing", "", 404, "no route for POST /v1/nothing")
	expect("POST", "/v1/bdbs", `{"name":"`+strings.Repeat("c", 2<<20)+`"}`, 413, "request_too_large")
	expect("PUT", "/v1/cluster", `{"replace_after":60,"login_lockout_threshold":-1}`, 406, "login_lockout_threshold")
	expect("PUT", "/v1/cluster", `{"replace_after":null,"login_lockout_threshold":null}`, 200, `"replace_after":300`)
	for _, m := range rules.Modules {
		expect("GET", "/v1/modules", "", 200, `"`+m.Name+`"`)
	}

	// Less memory than the data has is refused, unless all of it may go.
	c := redis.NewClient(&redis.Options{Addr: w.machines[0].address + ":12000", Password: "first"})
	defer c.Close()
	w.until("it has data", func() error {
		for i := range 15 {
			if err := c.Set(w.ctx, fmt.Sprint("key", i), strings.Repeat("x", 1<<20), 0).Err(); err != nil {
				return err
			}
		}
		return nil
	})
	expect("PUT", "/v1/bdbs/7", `{"memory_size":10485760}`, 406, "it would reject writes")
	expect("PUT", "/v1/bdbs/7", `{"memory_size":10485760,"eviction_policy":"allkeys-lru"}`, 200, "evict keys until it is below 10MB")
	ready()
	expect("PUT", "/v1/bdbs/7", `{"tls_mode":"enabled"}`, 200, "until they reconnect")
	ready()
	expect("PUT", "/v1/bdbs/7", `{"authentication_redis_pass":null,"tls_mode":"disabled"}`, 200, `"open_to_all":false`)
	ready()
	stranger := redis.NewClient(&redis.Options{Addr: w.machines[0].address + ":12000"})
	defer stranger.Close()
	if err := stranger.Ping(w.ctx).Err(); err == nil || !strings.HasPrefix(err.Error(), "NOAUTH") {
		t.Errorf("without a password it says %v", err)
	}
	expect("PUT", "/v1/bdbs/7", `{"authentication_redis_pass":""}`, 200, "anyone who can reach its port")

	// An active database whose machine is gone says so.
	ready()
	w.must(w.machines[1].off())
	w.until("its clients are said to be unserved", func() error {
		_, _, text := send(http.MethodGet, "/v1/bdbs?fields=uid,status_reason", "")
		if strings.Count(text, "the database is unavailable until it can reach node 2") != 1 {
			return errors.New(text)
		}
		return nil
	})
}
