package databases

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorate/quorate/test/harness"
)

// typed runs "quorate manager database" on a machine, and returns what it has written.
func (w *world) typed(m *machine, input, words string) (string, error) {
	return w.run(m, input, "manager database "+words)
}

// run is typed for any words behind "quorate".
func (w *world) run(m *machine, input, words string) (string, error) {
	program, args := m.command(strings.Fields(words)...)
	cmd := exec.CommandContext(w.ctx, program, args...)
	cmd.Env, cmd.Stdin = append(os.Environ(), "QUORATE_MANAGER_DIR="+m.dir), strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", words, err, out)
	}
	return string(out), err
}

// TestRegions does what the manual says: a database with TLS gets a copy with other shards in a cluster with another authority, the home moves there and back,
// all write for a while, and the home is lost, and comes back as a copy. Then the same clusters get Active-Active databases (crdbs_test.go).
func TestRegions(t *testing.T) {
	binary, err := harness.Binary()
	if err != nil {
		t.Fatal(err)
	}
	w := switchOn(t, 4, binary)
	for i, first := range []int{0, 1, 1, 1} {
		w.enterOf(i, first)
	}
	eu, us := w.machines[0], w.machines[1]
	shows := func(m *machine, input, words, want string) string {
		t.Helper()
		said := ""
		w.until(words, func() (err error) {
			if said, err = w.typed(m, input, words); !strings.Contains(strings.Join(strings.Fields(said), " "), want) {
				return errors.Join(err, fmt.Errorf("no %q in %q", want, said))
			}
			return nil
		})
		t.Logf("%s:\n%s", words, said)
		return said
	}
	client := func(m *machine) *redis.Client {
		c := redis.NewClient(&redis.Options{Addr: net.JoinHostPort(m.address, "12000"), TLSConfig: &tls.Config{InsecureSkipVerify: true}}) //nolint:gosec // whose it is isn't tested here
		t.Cleanup(func() { c.Close() })
		return c
	}
	has := func(c *redis.Client, want string) {
		t.Helper()
		w.until("n is "+want, func() error {
			if got, err := c.Get(w.ctx, "n").Result(); got != want {
				return errors.Join(err, fmt.Errorf("it is %q", got))
			}
			return nil
		})
	}
	const like = " --port 12000 --memory 200mb --set tls_mode=enabled"
	shows(eu, "", "create db"+like, "active")
	inEU, inUS, source := client(eu), client(w.machines[2]), eu.address+":12000"
	w.must(inEU.Incr(w.ctx, "n").Err())
	shows(eu, "", "regions db", "has no regions")
	shows(eu, "", "change db --region eu", "active")
	secret := shows(eu, "", "regions db secret", "")

	w.must(w.api.ask(w.ctx, us.address, http.MethodPost, "/v1/bdbs", map[string]any{"name": "stranger", "memory_size": 100 << 20, "tls_mode": "enabled",
		"replica_sources": []any{map[string]string{"uri": "rediss://admin:not-the-secret-at-all@" + source}}}, nil))
	w.until("it says why it doesn't begin", func() error {
		var d database
		if err := w.api.ask(w.ctx, us.address, http.MethodGet, "/v1/bdbs/1", nil, &d); err != nil || !strings.Contains(d.Reason, "quorate-region-secret") {
			return errors.Join(err, fmt.Errorf("it is %+v", d))
		}
		return nil
	})
	shows(us, "", "delete stranger --yes", "is deleted")

	shows(us, secret+"clients-password\n", "create db --client-password --replication --shards 2 --region us --of "+source+like, "active")
	if err := inUS.Get(w.ctx, "n").Err(); err == nil {
		t.Error("the copy is open without its password")
	}
	shows(us, "", "change db --no-client-password", "active")
	has(inUS, "1")
	w.must(inUS.Incr(w.ctx, "n").Err())
	has(inEU, "2")
	if err := inUS.Do(w.ctx, "REGIONS", "PROMOTE").Err(); err == nil || !strings.HasPrefix(err.Error(), "NOPERM") {
		t.Errorf("a client promotes: %v", err)
	}
	var whole map[string]any
	w.must(w.api.ask(w.ctx, us.address, http.MethodGet, "/v1/bdbs/2", nil, &whole))
	if strings.Contains(fmt.Sprint(whole, inUS.ConfigGet(w.ctx, "*").Val()), strings.TrimSpace(secret)) {
		t.Error("the secret is shown to who only looks")
	}
	w.must(w.api.ask(w.ctx, us.address, http.MethodPut, "/v1/bdbs/2?dry_run", whole, nil))
	shows(us, "", "change db --region ap", "region and replica_sources cannot be changed")
	shows(eu, "", "regions db", "eu home here 0.0 s 0 us copy yes 0.0 s 0")
	shows(us, "", "regions db home us", "us is now the primary region. No data was lost.")
	w.must(inEU.Incr(w.ctx, "n").Err())
	shows(us, "", "regions db home eu", "eu is now the primary region.")
	w.must(inEU.Incr(w.ctx, "n").Err())
	has(inUS, "4")

	shows(us, "", "regions db home ALL", "All regions now execute writes. Warning: leases")
	shows(us, "", "regions db home us --keys lock:*", "us is now the primary region for lock:*.")
	shows(eu, "", "regions db", "lock:* us writes * ALL writes")
	w.must(inEU.SetNX(w.ctx, "lock:1", "eu", 0).Err())
	w.must(inUS.Do(w.ctx, "REGIONS", "CONFIRM", 1, 2000).Err())
	shows(us, "", "regions db home eu", "eu is now the primary region. No data was lost. Other regions still write these patterns: lock:* (us).")
	shows(us, "", "regions db unhome lock:*", "lock:* was removed")
	shows(us, "", "regions db home us --keys lock:*", "us is now the primary region for lock:*.")

	says := func(m *machine, sentence string, want bool) {
		t.Helper()
		w.until(fmt.Sprintf("status says %q: %v", sentence, want), func() error {
			if said, _ := w.run(m, "", "manager status"); strings.Contains(said, sentence) != want { // it fails while something is wrong
				return errors.New(said)
			}
			return nil
		})
	}
	w.must(eu.off())
	says(us, "db cannot reach region eu and is rejecting writes because its primary region is unreachable.", true)
	shows(us, "", "regions db promote --yes", "us is the primary region. eu was removed")
	w.must(inUS.Incr(w.ctx, "n").Err())
	w.must(eu.start())
	shows(eu, "", "regions db", "eu given-up here")
	says(eu, "db was removed by the other regions", true)
	shows(eu, "", "regions db join "+us.address+":12000", "will become a secondary region")
	has(inEU, "5")
	says(eu, "database regions db", false)
	shows(us, "", "regions db remove eu", "Region eu was removed.")
	shows(us, "", "regions db leave", "no longer has regions")
	shows(us, "", "change db --region again", "active")
	shows(us, "", "regions db", "again home here")

	shows(us, "for-clients\n", "create guarded --client-password --port 12500 --memory 100mb --region us", "active")
	secret = shows(us, "", "regions guarded secret", "")
	exposed := "create guarded --port 12500 --memory 100mb --region eu --of " + us.address + ":12500"
	shows(eu, secret, exposed, "requires a password")
	shows(eu, secret, exposed+" --no-client-password", "active")
	open := redis.NewClient(&redis.Options{Addr: net.JoinHostPort(eu.address, "12500")})
	defer open.Close()
	w.must(open.Incr(w.ctx, "n").Err())
	w.awaitIdle(us, "guarded", 0)
	w.awaitIdle(eu, "guarded", 1)
	shows(us, "", "delete guarded --yes", "also has these regions: eu. eu is now the primary region. No data was lost.")
	w.must(open.Incr(w.ctx, "n").Err())
	shows(eu, "", "delete guarded --yes", "is deleted")

	w.byCRDBCLI(t, eu, us)
	w.byCRDBRequests(t, eu, us)
}
