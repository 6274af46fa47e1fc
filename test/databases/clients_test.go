package databases

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
)

// refuses checks that a user of a database may not do something.
func (w *world) refuses(c *redis.Client, line string) {
	w.t.Helper()
	if err := c.Do(w.ctx, words(line)...).Err(); err == nil || !strings.HasPrefix(err.Error(), "NOPERM") {
		w.t.Errorf("%s: %v, want NOPERM", line, err)
	}
}

func words(line string) (all []any) {
	for word := range strings.FieldsSeq(line) {
		all = append(all, word)
	}
	return all
}

// TestClients: what concerns the server is out of reach for all users of a database, also for those that an adopted server has brought and in
// databases that an earlier release has made. The operator sees the users, changes their passwords and removes them.
func TestClients(t *testing.T) {
	w := begin(t, 1)
	m := w.machines[0]
	const secret = "a password of clients"
	h := &hand{port: 6379, on: []int{0}}
	w.byHand(h, secret)
	open := func(user, password string) *redis.Client {
		c := redis.NewClient(&redis.Options{Addr: m.address + ":6379", Username: user, Password: password, Protocol: 2, MaxRetries: -1})
		t.Cleanup(func() { c.Close() })
		return c
	}
	w.until("the server is there", func() error { return open("default", secret).Ping(w.ctx).Err() })
	w.must(open("default", secret).Do(w.ctx, words("ACL SETUSER boss on >boss-password ~* &* +@all (~a +@all)")...).Err())
	w.must(open("default", secret).Do(w.ctx, words("ACL SETUSER app on >app-password ~app:* resetchannels +@read +@write -migrate")...).Err())
	ask := func(method, path string, in, out any) error {
		return w.api.ask(w.ctx, m.address, method, path, in, out)
	}
	w.until("the server is adopted", func() error {
		return ask(http.MethodPost, "/v1/bdbs/adopt", map[string]any{"name": "a", "address": m.address + ":6379", "password": secret}, nil)
	})
	active := func() error {
		var d database
		if err := ask(http.MethodGet, "/v1/bdbs/1", nil, &d); err != nil || d.Status != "active" || d.Reason != "" {
			return fmt.Errorf("the database is %s: %s (%v)", d.Status, d.Reason, err)
		}
		return nil
	}
	w.until("the database is there", active)

	limited := func() {
		t.Helper()
		for _, c := range []*redis.Client{open("default", secret), open("boss", "boss-password")} {
			for _, line := range []string{"CONFIG SET maxmemory 0", "ACL SETUSER other on", "REPLICAOF NO ONE", "MIGRATE 127.0.0.1 9444 k 0 1000", "CLUSTER MEET 127.0.0.1 1", "SHUTDOWN", "MODULE LIST"} {
				w.refuses(c, line)
			}
			w.must(c.Set(w.ctx, "k", 1, 0).Err())
			w.must(c.ConfigGet(w.ctx, "maxmemory").Err())
			w.must(c.SlowLogGet(w.ctx, 1).Err())
		}
	}
	limited()
	app := open("app", "app-password")
	w.must(app.Set(w.ctx, "app:1", 1, 0).Err())
	w.refuses(app, "CONFIG GET maxmemory") // which he couldn't do before either

	// The state of an earlier release says nothing of the rules that users have.
	socket := func(server string) *redis.Client {
		at, err := filepath.Glob(m.dir + "/servers/" + server + "/op")
		if err != nil || len(at) != 1 {
			t.Fatalf("%s has the operator's sockets %q (%v), want one", server, at, err)
		}
		c := redis.NewClient(&redis.Options{Network: "unix", Addr: at[0], Protocol: 2})
		t.Cleanup(func() { c.Close() })
		return c
	}
	system, own := socket("system-*"), socket("database-*")
	w.must(own.Do(w.ctx, words("ACL SETUSER default +migrate +@admin")...).Err())
	w.must(system.Eval(w.ctx, `
local d, n = redis.call('HGET', KEYS[1], 'database:1'):gsub('"rights":%d+', '"rights":0')
redis.call('HSET', KEYS[1], 'database:1', d)
local now = redis.call('HINCRBY', KEYS[1], 'revision', 1)
redis.call('XADD', KEYS[2], now .. '-0', 'change', 'test', 'events', '[]')
assert(n == 1)
return n`, []string{"quorate:state", "quorate:changes"}).Err())
	w.until("users have the present rules", func() error {
		rules, err := own.Do(w.ctx, "ACL", "LIST").StringSlice()
		if err != nil || strings.Contains(rules[1]+rules[2], "+migrate") || !strings.Contains(strings.Join(rules, " "), "-migrate") || strings.Contains(fmt.Sprint(own.Do(w.ctx, words("ACL DRYRUN default ACL LIST")...)), "OK") {
			return fmt.Errorf("they have %q (%v)", rules, err)
		}
		return nil
	})
	w.until("the database is there", active)
	limited()

	var users []struct{ Name, Status, ACL string }
	w.must(ask(http.MethodGet, "/v1/bdbs/1/users", nil, &users))
	if len(users) != 2 || users[0].Name != "app" || users[1].Name != "boss" || strings.Contains(fmt.Sprint(users), "#") {
		t.Errorf("the database has the users %v, want app and boss without passwords", users)
	}
	w.must(ask(http.MethodPut, "/v1/bdbs/1/users/app", map[string]string{"password": "another-password"}, nil))
	if err := open("app", "app-password").Get(w.ctx, "app:1").Err(); err == nil {
		t.Error("a user's old password is still right")
	}
	w.must(open("app", "another-password").Get(w.ctx, "app:1").Err())
	w.must(ask(http.MethodDelete, "/v1/bdbs/1/users/boss", nil, nil))
	if err := open("boss", "boss-password").Ping(w.ctx).Err(); err == nil {
		t.Error("a removed user still gets in")
	}
	for path, in := range map[string]string{"boss": "x", "default": "x", "nobody": "x", "app": ""} {
		if err := ask(http.MethodPut, "/v1/bdbs/1/users/"+path, map[string]string{"password": in}, nil); err == nil {
			t.Errorf("%s gets the password %q", path, in)
		}
	}
}

// TestPassword: who runs the manager of a machine gives an administrator another password, and the log says where that was done. From elsewhere the
// old one is needed.
func TestPassword(t *testing.T) {
	w := begin(t, 1)
	m := w.machines[0]
	change := func(old, changed string) error {
		return w.api.ask(w.ctx, m.address, http.MethodPut, "/v1/users/password", map[string]string{"username": user, "old_password": old, "new_password": changed}, nil)
	}
	for _, one := range [][2]string{{"", "redis456"}, {"redis457", "redis456"}, {password, "short"}} {
		if err := change(one[0], one[1]); err == nil {
			t.Errorf("with the old password %q it becomes %q", one[0], one[1])
		}
	}
	program, args := m.command("rladmin", "cluster", "reset_password", user)
	cmd := exec.Command(program, args...)
	cmd.Env, cmd.Stdin = append(os.Environ(), "QUORATE_MANAGER_DIR="+m.dir), strings.NewReader("redis456\nredis456\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if err := w.api.ask(w.ctx, m.address, http.MethodGet, "/v1/cluster", nil, nil); err == nil {
		t.Error("the old password is still right")
	}
	program, args = m.command("manager", "log", "--dir", m.dir)
	out, err := exec.Command(program, args...).CombinedOutput()
	if text := strings.Join(strings.Fields(string(out)), " "); err != nil || !strings.Contains(text, "machine:1 user_password_changed - a user's password was changed: "+user) {
		t.Errorf("the log doesn't say where the password was changed (%v):\n%s", err, out)
	}
}
