package operations

import (
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// TestConfigSetBack sets every directive in CONFIG GET * to its current value. Quorate may refuse
// only those that redis-server also refuses.
func TestConfigSetBack(t *testing.T) {
	c := e2e.StartStandalone(t, "--enable-protected-configs", "yes")
	redis := harness.New(t, harness.Options{Kind: harness.Redis{}, Nodes: 1, Args: []string{"--enable-protected-configs", "yes"}})
	all, err := e2e.Ask(c.Addr(0), "CONFIG", "GET", "*")
	e2e.Must(t, err)
	pairs := all.Strings()
	if len(pairs) < 400 {
		t.Fatalf("CONFIG GET * has %d elements", len(pairs))
	}
	for i := 0; i < len(pairs); i += 2 {
		name, value := pairs[i], pairs[i+1]
		r, err := e2e.Ask(c.Addr(0), "CONFIG", "SET", name, value)
		// cluster-databases comes from Valkey, and is immutable like databases.
		if err == nil && !r.IsError() || name == "cluster-databases" {
			continue
		}
		own, err := e2e.Ask(redis.Addr(0), "CONFIG", "GET", name)
		if err != nil || len(own.Elems) != 2 {
			t.Errorf("CONFIG SET %s %q: %s, and Redis has no such parameter", name, value, r.Raw)
			continue
		}
		if other, err := e2e.Ask(redis.Addr(0), "CONFIG", "SET", name, own.Strings()[1]); err == nil && !other.IsError() {
			t.Errorf("CONFIG SET %s %q: %s, Redis takes its own value back", name, value, r.Raw)
		}
	}
}

// TestSyncAtRuntime checks that appendfsync takes effect at runtime. The boltdb store accepts any
// value, and always syncs.
func TestSyncAtRuntime(t *testing.T) {
	for _, args := range [][]string{{"--appendfsync", "no"}, {"--quorate-log-store", "boltdb"}} {
		addr := e2e.StartStandalone(t, args...).Addr(0)
		for _, policy := range []string{"always", "everysec", "no", "always"} {
			e2e.Text(t, addr, "CONFIG", "SET", "appendfsync", policy)
			e2e.Text(t, addr, "SET", "k", policy)
		}
	}
}

// TestConfigSetAtOnce checks that runtime settings can be changed as soon as the server answers,
// without the error "not changeable while the server runs".
func TestConfigSetAtOnce(t *testing.T) {
	t.Parallel()
	binary, err := harness.Quorate{}.Binary()
	if err != nil {
		t.Skip(err)
	}
	ports, err := harness.FreePorts(8, 0)
	e2e.Must(t, err)
	for _, port := range ports {
		p := harness.NewProcess(strconv.Itoa(port), t.TempDir(), binary, "--port", strconv.Itoa(port))
		e2e.Must(t, p.Start())
		var conn *wire.Conn
		e2e.Eventually(t, "it listens", func() (err error) {
			conn, err = wire.Dial(t.Context(), harness.Addr(port), e2e.ReplyTimeout)
			return err
		})
		r, err := conn.Do("CONFIG", "SET", "appendonly", "yes")
		for err == nil && strings.HasPrefix(string(r.Str), "LOADING") {
			r, err = conn.Do("CONFIG", "SET", "appendonly", "yes")
		}
		if err != nil || string(r.Str) != "OK" {
			t.Errorf("%s: %v", r.Str, err)
		}
		_ = conn.Close()
		e2e.Must(t, p.Kill())
	}
}
