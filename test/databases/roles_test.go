package databases

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// people is a cluster whose users do things.
type people struct {
	*world
	port int
}

// do sends a request of a user to a machine, and returns the status, the word of a refusal, and the answer.
func (p *people) do(at int, who, secret, method, path string, in any) (int, string, map[string]any) {
	p.t.Helper()
	var out any
	err := p.api.askAs(p.ctx, who, secret, p.machines[at].address, method, path, in, &out)
	if r, ok := errors.AsType[*refusal](err); ok {
		return r.status, r.Code, nil
	}
	p.must(err)
	one, _ := out.(map[string]any) // else it is a list
	return http.StatusOK, "", one
}

// boss does something as the administrator, which has to succeed, and returns the number of what it answers.
func (p *people) boss(method, path string, in any) int {
	p.t.Helper()
	status, code, out := p.do(0, user, password, method, path, in)
	if status != http.StatusOK {
		p.t.Fatalf("%s %s %v: %d %s", method, path, in, status, code)
	}
	id, _ := out["uid"].(float64) // not all have one
	return int(id)
}

// refused checks that a request fails with a status and a word.
func (p *people) refused(who, secret, method, path string, in any, status int, code string) {
	p.t.Helper()
	if is, said, _ := p.do(0, who, secret, method, path, in); is != status || said != code {
		p.t.Errorf("%s: %s %s %v: %d %s, want %d %s", who, method, path, in, is, said, status, code)
	}
}

// client connects to a database.
func (p *people) client(at int, name, secret string) *redis.Client {
	c := redis.NewClient(&redis.Options{Addr: fmt.Sprintf("%s:%d", p.machines[at].address, p.port), Username: name, Password: secret, Protocol: 2, MaxRetries: -1, PoolSize: 1})
	p.t.Cleanup(func() { c.Close() })
	return c
}

// works waits until a user can do something, and ends until he can't: other machines than the one that has told the database learn it a moment later.
func (p *people) works(what string, do func() error) {
	p.t.Helper()
	p.until(what, do)
}

func (p *people) ends(what string, do func() error) {
	p.t.Helper()
	p.until("it has ended: "+what, func() error {
		if do() == nil {
			return errors.New("it still works")
		}
		return nil
	})
}

// newPeople makes a cluster with a database.
func newPeople(t *testing.T, machines int, copies bool) *people {
	p := &people{world: begin(t, machines), port: 12000}
	p.until("there is a database", func() error {
		return p.api.ask(p.ctx, p.machines[0].address, http.MethodPost, "/v1/bdbs", map[string]any{"name": "db", "port": p.port, "replication": copies, "authentication_redis_pass": "default's"}, nil)
	})
	p.until("it is ready", func() error {
		var d database
		if err := p.api.ask(p.ctx, p.machines[0].address, http.MethodGet, "/v1/bdbs/1", nil, &d); err != nil || d.Status != "active" || d.Reason != "" {
			return fmt.Errorf("it is %s: %s (%v)", d.Status, d.Reason, err)
		}
		return nil
	})
	return p
}

// TestRoles does what the course has its readers do with users, roles and ACLs, and what else they may try.
func TestRoles(t *testing.T) {
	p := newPeople(t, 3, true)
	denied := func(err error, what string) {
		t.Helper()
		if err == nil || !strings.HasPrefix(err.Error(), "NOPERM") {
			t.Errorf("%s: %v, want NOPERM", what, err)
		}
	}

	// A role that may only use geospatial commands. Its ACL changes while somebody is connected.
	geo := p.boss("POST", "/v1/redis_acls", map[string]any{"name": "Geo", "acl": "~* +@geo"})
	nobody := p.boss("POST", "/v1/roles", map[string]any{"name": "geographers", "management": "none"})
	p.boss("PUT", "/v1/bdbs/1", map[string]any{"roles_permissions": []any{map[string]int{"role_uid": nobody, "redis_acl_uid": geo}}})
	ann := p.boss("POST", "/v1/users", map[string]any{"name": "ann", "email": "ann@example.com", "password": "geographer", "role_uids": []int{nobody}})
	c := p.client(0, "ann", "geographer")
	p.works("a user's rights", func() error {
		return c.GeoAdd(p.ctx, "Sicily", &redis.GeoLocation{Name: "Palermo", Longitude: 13.361389, Latitude: 38.115556}).Err()
	})
	denied(c.Set(p.ctx, "fa", "la", 0).Err(), "SET")
	began := time.Now()
	p.boss("PUT", fmt.Sprint("/v1/redis_acls/", geo), map[string]any{"acl": "~* +@geo +@string"})
	p.works("a user's rights", func() error { return c.Set(p.ctx, "fa", "la", 0).Err() })
	if took := time.Since(began); took > time.Second {
		t.Logf("that took %s", took) // a busy machine
	}
	denied(c.Do(p.ctx, "CONFIG", "SET", "maxmemory", "0").Err(), "CONFIG")
	p.refused("ann", "geographer", "GET", "/v1/bdbs", nil, 403, "unauthorized_action")

	// Keys of one kind, and nothing dangerous.
	public := p.boss("POST", "/v1/redis_acls", map[string]any{"name": "Public", "acl": "+@all -@dangerous ~public:*"})
	readers := p.boss("POST", "/v1/roles", map[string]any{"name": "readers", "management": "db_viewer", "resources": []any{map[string]any{"type": "db", "uids": []string{"1"}}}})
	p.boss("PUT", "/v1/bdbs/1", map[string]any{"roles_permissions": []any{map[string]int{"role_uid": nobody, "redis_acl_uid": geo}, map[string]int{"role_uid": readers, "redis_acl_uid": public}}})
	bob := p.boss("POST", "/v1/users", map[string]any{"name": "bob", "password": "anything", "role_uids": []int{readers}, "auth_method": "regular", "email_alerts": false})
	b := p.client(1, "bob", "anything")
	p.works("a user's rights", func() error { return b.Set(p.ctx, "public:example", 1, 0).Err() })
	denied(b.Set(p.ctx, "example", 1, 0).Err(), "another key")
	denied(b.Do(p.ctx, "KEYS", "*").Err(), "KEYS")

	// Who may only look sees the databases of his role, and changes nothing but his password. That holds on every machine.
	p.boss("POST", "/v1/bdbs", map[string]any{"name": "other"})
	for at := range p.machines {
		var all []database
		p.catchUp(at)
		p.must(p.api.askAs(p.ctx, "bob", "anything", p.machines[at].address, "GET", "/v1/bdbs", nil, &all))
		if len(all) != 1 || all[0].UID != 1 {
			t.Errorf("bob sees %v", all)
		}
	}
	p.refused("bob", "anything", "GET", "/v1/bdbs/2", nil, 404, "db_not_found")
	for path, in := range map[string]any{"PUT /v1/bdbs/1": map[string]any{"memory_size": 1 << 30}, "DELETE /v1/bdbs/1": nil, "POST /v1/users": map[string]any{"name": "x"}, "GET /v1/users": nil,
		"PUT /v1/users/1": map[string]any{"password": "mine-now"}, "PUT /v1/cluster": map[string]any{"replace_after": 1}, "GET /v1/logs": nil} {
		method, path, _ := strings.Cut(path, " ")
		p.refused("bob", "anything", method, path, in, 403, "unauthorized_action")
	}
	p.refused("bob", "anything", "PUT", fmt.Sprint("/v1/users/", bob), map[string]any{"role_uids": []int{1}}, 403, "unauthorized_action")
	if status, code, _ := p.do(2, "bob", "anything", "PUT", "/v1/users/password", map[string]any{"old_password": "anything", "new_password": "something"}); status != 200 {
		t.Errorf("bob can't change his password: %d %s", status, code)
	}
	p.catchUp(0)
	p.catchUp(1)
	p.refused("bob", "anything", "GET", "/v1/bdbs", nil, 401, "unauthorized")
	p.works("a user's rights", func() error { return p.client(0, "bob", "something").Get(p.ctx, "public:example").Err() })

	// A token stands for a password, and what he may do is looked up each time.
	_, _, out := p.do(0, "bob", "something", "POST", "/v1/users/authorize", map[string]int{"ttl": 60})
	token := fmt.Sprint(out["access_token"])
	if status, code, _ := p.do(1, "", token, "GET", "/v1/bdbs/1", nil); status != 200 {
		t.Errorf("a token isn't taken by another machine: %d %s", status, code)
	}
	p.boss("PUT", fmt.Sprint("/v1/roles/", readers), map[string]any{"management": "none", "resources": []any{}})
	p.refused("", token, "GET", "/v1/bdbs/1", nil, 403, "unauthorized_action")

	// Nobody can be shut out by mistake, and what is used stays.
	p.refused(user, password, "DELETE", "/v1/users/1", nil, 406, "cannot_delete_self")
	p.refused(user, password, "PUT", "/v1/users/1", map[string]any{"role_uids": []int{2}}, 406, "change_last_admin_role_not_allowed")
	p.refused(user, password, "PUT", "/v1/roles/1", map[string]any{"management": "none"}, 406, "change_last_admin_role_not_allowed")
	p.refused(user, password, "DELETE", fmt.Sprint("/v1/roles/", nobody), nil, 409, "role_in_use")
	p.refused(user, password, "DELETE", fmt.Sprint("/v1/redis_acls/", geo), nil, 409, "redis_acl_in_use")
	p.refused(user, password, "DELETE", "/v1/redis_acls/1", nil, 409, "read_only")
	for _, rule := range []string{"+@nonsense ~*", "+get ~a\n~b", "on nopass +@all", ">secret", "", "(+get"} {
		if status, _, _ := p.do(0, user, password, "POST", "/v1/redis_acls", map[string]any{"name": "odd", "acl": rule}); status != 406 {
			t.Errorf("the rule %q: %d", rule, status)
		}
	}
	manager := p.boss("POST", "/v1/roles", map[string]any{"name": "people", "management": "user_manager"})
	p.boss("POST", "/v1/users", map[string]any{"email": "eve@example.com", "password": "eve-of-people", "role_uids": []int{manager}})
	p.refused("eve@example.com", "eve-of-people", "POST", "/v1/users", map[string]any{"name": "me", "role_uids": []int{1}}, 403, "unauthorized_action")
	p.refused("eve@example.com", "eve-of-people", "PUT", "/v1/users/1", map[string]any{"password": "guess-what"}, 403, "unauthorized_action")

	// Taken away, his connections end.
	p.boss("DELETE", fmt.Sprint("/v1/users/", ann), nil)
	p.ends("a removed user is still connected", func() error { return c.Ping(p.ctx).Err() })
	p.ends("a removed user gets in", func() error { return p.client(0, "ann", "geographer").Ping(p.ctx).Err() })

	// All of it is in the log and in the file, with who and where, and no password.
	var events []map[string]any
	p.must(p.api.ask(p.ctx, p.machines[0].address, "GET", "/v1/logs", nil, &events))
	log := fmt.Sprint(events)
	file, err := os.ReadFile(filepath.Join(p.machines[0].dir, "audit.log"))
	p.must(err)
	for _, text := range []string{"redis_acl_updated", "Geo: ~* +@geo +@string, was Geo: ~* +@geo", "request_refused", "user_deleted", "originator_address"} {
		if !strings.Contains(log, text) {
			t.Errorf("the log doesn't have %q", text)
		}
		if !strings.Contains(string(file), text) && text != "request_refused" && text != "originator_address" {
			t.Errorf("the file doesn't have %q", text)
		}
	}
	for _, secret := range []string{"geographer\"", "anything", "something", "eve-of-people", password, "guess-what", "mine-now"} {
		if strings.Contains(log+string(file), secret) {
			t.Errorf("the password %s is in the log", secret)
		}
	}
}

// TestApplications: an application gets a user of its own, whose password opens nothing else, and changes it without a break. A machine that was away
// when he was removed doesn't let him in again.
func TestApplications(t *testing.T) {
	p := newPeople(t, 3, false)
	_, _, out := p.do(1, user, password, "POST", "/v1/bdbs/1/users", map[string]any{"name": "shop"})
	first := fmt.Sprint(out["password"])
	c := p.client(0, "shop", first)
	p.works("a user's rights", func() error { return c.Set(p.ctx, "a", 1, 0).Err() })
	p.refused("shop", first, "GET", "/v1/cluster", nil, 401, "unauthorized")
	p.refused(user, password, "POST", "/v1/bdbs/1/users", map[string]any{"name": "shop"}, 409, "name_already_exists")
	p.refused(user, password, "POST", "/v1/users", map[string]any{"name": "shop", "password": "shopping", "role_uids": []int{1}}, 409, "name_already_exists")
	_, _, out = p.do(0, user, password, "POST", "/v1/bdbs/1/users/shop/passwords", map[string]any{})
	second := fmt.Sprint(out["password"])
	for _, secret := range []string{first, second} {
		p.works("a user's rights", func() error { return p.client(0, "shop", secret).Ping(p.ctx).Err() })
	}
	p.refused(user, password, "POST", "/v1/bdbs/1/users/shop/passwords", map[string]any{"password": "third"}, 406, "too_many_passwords")
	p.boss("DELETE", "/v1/bdbs/1/users/shop/passwords", map[string]any{"password": first})
	p.ends("the first password is still right", func() error { return p.client(0, "shop", first).Ping(p.ctx).Err() })
	p.boss("PUT", "/v1/bdbs/1/users/shop", map[string]any{"redis_acl_uid": 2})
	p.ends("with Read Only he writes", func() error { return p.client(0, "shop", second).Set(p.ctx, "a", 1, 0).Err() })
	var users []struct {
		Name    string
		Adopted bool
	}
	p.must(p.api.ask(p.ctx, p.machines[0].address, "GET", "/v1/bdbs/1/users", nil, &users))
	if len(users) != 1 || users[0].Name != "shop" || users[0].Adopted {
		t.Errorf("the database has the users %v", users)
	}
	p.boss("DELETE", "/v1/bdbs/1/users/shop", nil)
	p.ends("a removed user is still connected", func() error { return c.Ping(p.ctx).Err() })

	// The only machine with the data is away while another one is removed, and somebody else loses a password.
	p.boss("POST", "/v1/bdbs/1/users", map[string]any{"name": "old", "password": "old"})
	p.boss("POST", "/v1/bdbs/1/users", map[string]any{"name": "stays", "password": "leaked"})
	p.works("a user's rights", func() error { return p.client(0, "old", "old").Ping(p.ctx).Err() })
	var shards []struct {
		Node string `json:"node_uid"`
	}
	p.must(p.api.ask(p.ctx, p.machines[0].address, "GET", "/v1/bdbs/1/shards", nil, &shards))
	has, err := strconv.Atoi(shards[0].Node)
	p.must(err)
	away, other := p.machines[has-1], has%len(p.machines)
	p.must(away.off())
	for path, in := range map[string]any{"DELETE /v1/bdbs/1/users/old": nil, "PUT /v1/bdbs/1/users/stays": map[string]any{"password": "fresh"},
		"PUT /v1/bdbs/1": map[string]any{"authentication_redis_pass": "another"}} {
		method, path, _ := strings.Cut(path, " ")
		p.until("users are changed without it", func() error { return p.api.ask(p.ctx, p.machines[other].address, method, path, in, nil) })
	}
	p.must(away.start())
	began := time.Now()
	p.until("the database is back", func() error {
		for name, secret := range map[string]string{"old": "old", "stays": "leaked", "default": "default's"} {
			if err := p.client(has-1, name, secret).Ping(p.ctx).Err(); err == nil {
				t.Errorf("%s gets in with the password %s after %s", name, secret, time.Since(began))
			}
		}
		return p.client(has-1, "stays", "fresh").Ping(p.ctx).Err()
	})
	t.Logf("the database is back after %s", time.Since(began))

	if slices.Contains([]string{first, second}, "<nil>") {
		t.Error("passwords that nobody has chosen aren't shown")
	}
}

// TestRoleCommands types what docs/access.md has, as who runs the manager: he needs no password, and can always get in again.
func TestRoleCommands(t *testing.T) {
	p := newPeople(t, 1, false)
	m := p.machines[0]
	run := func(in string, words ...string) string {
		t.Helper()
		program, args := m.command(append(append([]string{"manager"}, words...), "--dir", m.dir)...)
		cmd := exec.Command(program, args...)
		cmd.Stdin = strings.NewReader(in)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Errorf("%q: %v: %s", words, err, out)
		}
		return string(out)
	}
	secretOf := func(text string) string {
		_, secret, _ := strings.Cut(strings.TrimSpace(text), "is shown only once: ")
		return secret
	}
	run("", "role", "create", "Analysts", "--management", "db_viewer", "--database", "db")
	run("", "acl", "create", "Reports", "+@read ~report:*")
	run("", "role", "grant", "Analysts", "db", "Reports")
	secret := secretOf(run("", "user", "create", "ann", "--role", "Analysts"))
	if err := p.client(0, "ann", secret).Get(p.ctx, "report:1").Err(); !errors.Is(err, redis.Nil) {
		t.Errorf("ann reads: %v", err)
	}
	for _, one := range [][]string{{"user", "list"}, {"role", "list"}, {"acl", "list"}} {
		want := map[string]string{"user": "ann - Analysts active", "role": "Analysts db_viewer 1 ann", "acl": "Reports +@read ~report:* Analysts in db"}[one[0]]
		if text := strings.Join(strings.Fields(run("", one...)), " "); !strings.Contains(text, want) {
			t.Errorf("%q shows %s, want %s", one, text, want)
		}
	}
	run("", "acl", "change", "Reports", "+@read +@write ~report:*")
	p.works("a user's rights", func() error { return p.client(0, "ann", secret).Set(p.ctx, "report:1", 1, 0).Err() })
	run("another-one\n", "user", "password", "ann", "--choose")
	p.works("a user's rights", func() error { return p.client(0, "ann", "another-one").Get(p.ctx, "report:1").Err() })
	run("", "role", "revoke", "Analysts", "db")
	if err := p.client(0, "ann", "another-one").Get(p.ctx, "report:1").Err(); err == nil || !strings.HasPrefix(err.Error(), "WRONGPASS") {
		t.Errorf("without the role's right ann still gets in: %v", err)
	}
	run("", "user", "delete", "ann")
	run("", "role", "delete", "Analysts")
	run("", "acl", "delete", "Reports")

	first := secretOf(run("", "client-user", "create", "db", "shop", "--acl", "Not Dangerous"))
	second := secretOf(run("", "client-user", "add-password", "db", "shop"))
	run(first+"\n", "client-user", "remove-password", "db", "shop")
	c := p.client(0, "shop", second)
	p.works("a user's rights", func() error { return c.Ping(p.ctx).Err() })
	if text := run("", "client-user", "list", "db"); !strings.Contains(text, "Not Dangerous") {
		t.Errorf("the users of db: %s", text)
	}
	run("", "client-user", "remove", "db", "shop")
	p.ends("a removed user is still connected", func() error { return c.Ping(p.ctx).Err() })

	// The only administrator has forgotten his password.
	run("", "user", "password", user)
	p.refused(user, password, "GET", "/v1/cluster", nil, 401, "unauthorized")
	if text := strings.Join(strings.Fields(run("", "log")), " "); !strings.Contains(text, "machine:1 user_password_changed - a user's password was changed: "+user) {
		t.Errorf("the log doesn't say who that was:\n%s", text)
	}
}
