package operations

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// passwordServer is a server whose default user is changed in two ways, through a connection of
// another user.
type passwordServer struct {
	addr  string
	admin *wire.Conn
}

func (s *passwordServer) do(t *testing.T, args ...string) wire.Reply {
	t.Helper()
	r, err := s.admin.Do(args...)
	e2e.Must(t, err)
	return r
}

// logins reports which logins succeed: without a password, with a, and with b.
func (s *passwordServer) logins(t *testing.T) string {
	t.Helper()
	var in []string
	for _, password := range []string{"", "a", "b"} {
		c, err := wire.Dial(t.Context(), s.addr, e2e.ReplyTimeout)
		e2e.Must(t, err)
		args := []string{"PING"}
		if password != "" {
			args = []string{"AUTH", "default", password}
		}
		r, err := c.Do(args...)
		e2e.Must(t, err)
		e2e.Must(t, c.Close())
		if !r.IsError() {
			in = append(in, fmt.Sprintf("%q", password))
		}
	}
	return strings.Join(in, " ")
}

// shown returns what CONFIG GET requirepass replies, and "error" for an error.
func (s *passwordServer) shown(t *testing.T) string {
	t.Helper()
	r := s.do(t, "CONFIG", "GET", "requirepass")
	if r.IsError() {
		return "error"
	}
	if all := r.Strings(); len(all) == 2 {
		return fmt.Sprintf("%q", all[1])
	}
	return string(r.Raw)
}

// reported returns the expected value of requirepass. That is redis-server's value, unless it
// contradicts the passwords that actually work.
func reported(redis, logins string) string {
	in := strings.Fields(logins)
	if slices.Contains(in, redis) && (redis == `""`) == slices.Contains(in, `""`) {
		return redis
	}
	return "error"
}

// enter logs in as the user that makes the changes.
func enter(t *testing.T, addr string) *passwordServer {
	t.Helper()
	return &passwordServer{addr, e2e.AwaitConn(t, addr, []string{"AUTH", "ops", "x"}, "PING")}
}

const opsLine = "user ops on >x ~* &* +@all\n"

// TestPasswordInAnyOrder changes the default user's password with CONFIG SET and ACL SETUSER, in
// all sequences of three steps. The same passwords work as in redis-server, and CONFIG GET returns
// a valid password or nothing.
func TestPasswordInAnyOrder(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "users.conf")
	e2e.Must(t, os.WriteFile(file, []byte(opsLine), 0o600))
	plain, _ := startOneOf(t, file)
	clustered, _ := startOneOf(t, file, "--cluster-enabled", "yes")
	redis := enter(t, startRedisOf(t, file))
	ours := map[string]*passwordServer{"plain": enter(t, plain), "cluster": enter(t, clustered)}
	e2e.AwaitConn(t, clustered, []string{"AUTH", "ops", "x"}, "SET", "k", "v")
	steps := [][]string{
		{"CONFIG", "SET", "requirepass", "a"}, {"CONFIG", "SET", "requirepass", ""},
		{"ACL", "SETUSER", "default", ">b"}, {"ACL", "SETUSER", "default", "resetpass", ">b"},
		{"ACL", "SETUSER", "default", "nopass"}, {"ACL", "SETUSER", "default", "off"}, {"ACL", "SETUSER", "default", "on"},
	}
	for i := range len(steps) * len(steps) * len(steps) {
		order := [][]string{steps[i/len(steps)/len(steps)], steps[i/len(steps)%len(steps)], steps[i%len(steps)]}
		for _, s := range []*passwordServer{redis, ours["plain"], ours["cluster"]} {
			for _, reset := range [][]string{{"ACL", "SETUSER", "default", "on"}, {"CONFIG", "SET", "requirepass", ""}, {"ACL", "SETUSER", "default", "nopass"}} {
				if r := s.do(t, reset...); r.IsError() {
					t.Fatalf("%s: %s", reset, r.Raw)
				}
			}
		}
		refused := ""
		for _, step := range order {
			for name, s := range ours {
				if r := s.do(t, step...); r.IsError() {
					refused = fmt.Sprintf("%s: %s: %s", name, step, r.Str)
				}
			}
			if refused != "" {
				break
			}
			if step[0] == "CONFIG" { // redis-server replies OK and does nothing if the directive has the value
				redis.do(t, "CONFIG", "SET", "requirepass", "another")
			}
			if r := redis.do(t, step...); r.IsError() {
				t.Fatalf("redis-server: %s: %s", step, r.Raw)
			}
		}
		logins := redis.logins(t)
		if refused != "" {
			// redis-server accepts a password for a disabled user, although it cannot be used.
			if logins != "" || !strings.Contains(refused, "the default user is off") {
				t.Errorf("%s: %s; in redis-server these passwords open: %s", order, refused, logins)
			}
			continue
		}
		want := reported(redis.shown(t), logins)
		for name, s := range ours {
			if got := s.logins(t); got != logins {
				t.Errorf("%s, %s: these passwords open: %s, in redis-server %s", name, order, got, logins)
			}
			if got := s.shown(t); got != want {
				t.Errorf("%s, %s: CONFIG GET shows %s, want %s", name, order, got, want)
			}
		}
	}
}

// TestPasswordFromFiles starts servers with each way of setting the default user's password in
// files, in both orders.
func TestPasswordFromFiles(t *testing.T) {
	t.Parallel()
	for _, of := range []struct{ name, line string }{
		{"no line", ""}, {"another password", "user default on #3e23e8160039594a33894f6564e1b1348bbd7a0088d42c4acb73eeaed59c009d ~* &* +@all\n"},
		{"no password", "user default on nopass ~* &* +@all\n"},
	} {
		for _, place := range []string{"before", "behind", "aclfile"} {
			dir := t.TempDir()
			text := "requirepass a\n"
			switch place {
			case "before":
				text = of.line + opsLine + text
			case "behind":
				text += of.line + opsLine
			default:
				acl := filepath.Join(dir, "users.acl")
				e2e.Must(t, os.WriteFile(acl, []byte(of.line+opsLine), 0o600))
				text += "aclfile " + acl + "\n"
			}
			var servers []*passwordServer
			for i, start := range []func(file string) string{
				func(file string) string { addr, _ := startOneOf(t, file); return addr },
				func(file string) string { addr, _ := startOneOf(t, file, "--cluster-enabled", "yes"); return addr },
				func(file string) string { return startRedisOf(t, file) },
			} {
				file := filepath.Join(dir, fmt.Sprint(i, ".conf"))
				e2e.Must(t, os.WriteFile(file, []byte(text), 0o600))
				servers = append(servers, enter(t, start(file)))
			}
			redis := servers[2]
			logins := redis.logins(t)
			want := reported(redis.shown(t), logins)
			for i, name := range []string{"plain", "cluster"} {
				if got := servers[i].logins(t); got != logins {
					t.Errorf("%s, %s %s requirepass: these passwords open: %s, in redis-server %s", name, of.name, place, got, logins)
				}
				if got := servers[i].shown(t); got != want {
					t.Errorf("%s, %s %s requirepass: CONFIG GET shows %s, want %s", name, of.name, place, got, want)
				}
			}
		}
	}
}

// startOneOf is like e2e.StartNode, with a configuration file.
func startOneOf(t *testing.T, file string, args ...string) (string, *harness.Process) {
	t.Helper()
	return e2e.StartNode(t, append([]string{"--include", file}, args...)...)
}

// startRedisOf starts redis-server with a configuration file.
func startRedisOf(t *testing.T, file string) string {
	t.Helper()
	binary, err := harness.Redis{}.Binary()
	if err != nil {
		t.Skip(err)
	}
	ports, err := harness.FreePorts(1, 0)
	e2e.Must(t, err)
	dir := filepath.Join(t.TempDir(), "redis")
	p := harness.NewProcess("redis", dir, binary, append(harness.Redis{}.Args(harness.Addrs(ports), 0, dir), "--include", file)...)
	e2e.Must(t, p.Start())
	t.Cleanup(func() {
		if err := p.Kill(); err != nil {
			t.Error(err)
		}
	})
	return harness.Addr(ports[0])
}
