package security

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/harness"
)

// call runs a tool with an environment variable and standard input, and returns its combined
// output.
func call(env, stdin string, args ...string) (string, error) {
	binary, err := harness.Binary()
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(context.Background(), e2e.Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, binary, args...)
	cmd.Env, cmd.Stdin = append(os.Environ(), env), strings.NewReader(stdin)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// works is like call. The tool must succeed and print the given text, but not the password.
func works(t *testing.T, want, env, stdin string, args ...string) {
	t.Helper()
	if out, err := call(env, stdin, args...); err != nil || !strings.Contains(out, want) || strings.Contains(out, toolPassword) {
		t.Errorf("quorate %s: %v, want %q\n%s", strings.Join(args, " "), err, want, out)
	}
}

const toolPassword = "geh/eim:@wort"

// TestToolsTLS copies data from a server with TLS to one without and back, using each way of
// passing a password.
func TestToolsTLS(t *testing.T) {
	t.Parallel()
	a, other := e2e.NewCA(t, "test CA"), e2e.NewCA(t, "other CA")
	a.Issue(t, "server", time.Now().Add(time.Hour))
	a.Issue(t, "client", time.Now().Add(time.Hour))
	a.Issue(t, "old", time.Now().Add(-time.Hour))
	plain := e2e.StartStandalone(t)
	for i := range 50 {
		e2e.Text(t, plain.Addr(0), "SET", fmt.Sprint("key", i), strings.Repeat("v", i))
	}
	e2e.Text(t, plain.Addr(0), "ACL", "SETUSER", "keeper", "on", ">"+toolPassword, "~*", "+@all")
	e2e.Text(t, plain.Addr(0), "CONFIG", "SET", "requirepass", toolPassword)
	secure := a.TLSProxy(t, "server", plain.Addr(0))

	// This redis-server accepts only TLS and requires a client certificate.
	ports, err := harness.FreePorts(1, 0)
	e2e.Must(t, err)
	redis := harness.Addr(ports[0])
	p := harness.NewProcess("redis", filepath.Join(t.TempDir(), "redis"), e2e.Tool(t, "redis-server"), "--port", "0", "--tls-port", strconv.Itoa(ports[0]), "--bind", "127.0.0.1", "--save", "",
		"--tls-cert-file", a.File("server.crt"), "--tls-key-file", a.File("server.key"), "--tls-ca-cert-file", a.File("ca.crt"), "--requirepass", toolPassword)
	e2e.Must(t, p.Start())
	t.Cleanup(func() { e2e.Must(t, p.Kill()) })
	e2e.Eventually(t, "redis-server listens", func() error {
		c, err := net.Dial("tcp", redis)
		if err == nil {
			err = c.Close()
		}
		return err
	})

	dir := t.TempDir()
	env, ca, shown := "REDISCLI_AUTH="+toolPassword, []string{"--cacert", a.File("ca.crt")}, []string{"--cert", a.File("client.crt"), "--key", a.File("client.key")}
	with := func(args []string, more ...[]string) []string {
		for _, m := range more {
			args = append(args, m...)
		}
		return args
	}
	backup := filepath.Join(dir, "backup")
	works(t, "keys: 50", env, "", with([]string{"backup", "--from", secure, "--tls", "--to", backup}, ca)...)
	works(t, "keys: 50", "X=", toolPassword+"\n", with([]string{"backup", "--from", secure, "--tls", "--askpass", "--user", "keeper", "--to", backup + "2"}, ca)...)
	works(t, "Warning: ", "X=", "", with([]string{"backup", "--from", "rediss://keeper:geh%2Feim:%40wort@" + secure, "--to", backup + "3.rdb"}, ca)...)
	works(t, "Warning: ", "X=", "", "backup", "-u", "redis://"+plain.Addr(0), "--pass", toolPassword, "--to", backup+"4")
	works(t, "all data is there: yes", env, "", with([]string{"restore", "--from", backup, "--to", "rediss://" + redis, "--verify"}, ca, shown)...)
	works(t, "all data is there: yes", env, "", "verify", "--from", backup+"3.rdb", "--against", plain.Addr(0))
	works(t, "all data is there: yes", env, "", with([]string{"verify", "--from", backup + "4", "--against", redis, "--tls", "--insecure"}, shown)...)
	e2e.Must(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || path == dir {
			return err
		}
		info, err := d.Info()
		if want := map[bool]fs.FileMode{true: 0o700, false: 0o600}[d.IsDir()]; err == nil && info.Mode().Perm() != want {
			t.Errorf("%s has the mode %v", path, info.Mode())
		}
		if data, err := os.ReadFile(path); !d.IsDir() && (err != nil || bytes.Contains(data, []byte(toolPassword))) {
			t.Errorf("%s has the password: %v", path, err)
		}
		return err
	}))

	old := a.TLSProxy(t, "old", plain.Addr(0))
	to := func(addr string, args ...string) []string {
		return append([]string{"verify", "--from", backup, "--against", addr}, args...)
	}
	for _, x := range []struct {
		env, want string
		args      []string
	}{
		{"REDISCLI_AUTH=wrong", "WRONGPASS", to(secure, with([]string{"--tls"}, ca)...)},
		{"X=", "NOAUTH", to(plain.Addr(0))},
		{env, "the server does not use TLS on this port", to(plain.Addr(0), with([]string{"--tls"}, ca)...)},
		{env, "add --tls", to(secure)},
		{env, "add --tls", to(redis)},
		{env, "from an untrusted CA", to(secure, "--tls", "--cacert", other.File("ca.crt"))},
		{env, "from an untrusted CA", to(secure, "--tls")},
		{env, "has expired", to(old, with([]string{"--tls"}, ca)...)},
		{env, "--cert and --key", to(redis, with([]string{"--tls"}, ca)...)},
		{env, "--cacert requires --tls", to(secure, ca...)},
		{env, "must be given together", to(secure, "--tls", "--cert", a.File("client.crt"))},
		{"X=", "must start with redis://", to("http://x:" + toolPassword + "@h:1")},
		{"X=", "expected redis://user:password@host:port", to("redis://x:" + toolPassword + "@h:port")},
		{"X=", "unexpected argument", to(secure, "-a", "some", toolPassword)},
	} {
		begun := time.Now()
		out, err := call(x.env, "", x.args...)
		if err == nil || !strings.Contains(out, x.want) || strings.Contains(out, toolPassword) || strings.Count(out, "\n") > 1 {
			t.Errorf("quorate %s: %v, want %q\n%s", strings.Join(x.args, " "), err, x.want, out)
		}
		if took := time.Since(begun); took > 20*time.Second {
			flaky.Errorf(t, "%q took %v", x.want, took)
		}
	}
}

// TestToolsHidePassword checks that the command line of a running tool does not reveal the
// password.
func TestToolsHidePassword(t *testing.T) {
	if _, err := os.Stat("/proc/self/cmdline"); err != nil {
		t.Skip(err)
	}
	binary, err := harness.Binary()
	e2e.Must(t, err)
	l, err := net.Listen("tcp", "127.0.0.1:0") // it never answers
	e2e.Must(t, err)
	defer l.Close()
	for _, args := range [][]string{{"-a", toolPassword, "--from", l.Addr().String()}, {"--pass=" + toolPassword, "--from", l.Addr().String()},
		{"--from", "redis://x:" + toolPassword + "@" + l.Addr().String()}, {"-u", "redis://" + toolPassword + "@" + l.Addr().String()}} {
		cmd := exec.Command(binary, append([]string{"backup", "--to", filepath.Join(t.TempDir(), "b")}, args...)...)
		e2e.Must(t, cmd.Start())
		c, err := l.Accept() // Once it connects, the tool has parsed its arguments.
		e2e.Must(t, err)
		shown, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", cmd.Process.Pid))
		e2e.Must(t, errors.Join(err, cmd.Process.Kill(), c.Close()))
		_ = cmd.Wait() // it was killed
		if bytes.Contains(shown, []byte(toolPassword)) || !bytes.Contains(shown, []byte("backup\x00--to\x00")) {
			t.Errorf("the command line is %q", shown)
		}
	}
}

// TestToolsTLSCluster restores into a TLS-only cluster whose redirects omit the host. The tool must
// keep using TLS and the host that it was given.
func TestToolsTLSCluster(t *testing.T) {
	e2e.LongOnly(t)
	t.Parallel()
	a := e2e.NewCA(t, "test CA")
	a.Issue(t, "server", time.Now().Add(time.Hour))
	plain := e2e.StartStandalone(t)
	for i := range 200 {
		e2e.Text(t, plain.Addr(0), "SET", fmt.Sprint("key", i), "v")
	}
	backup := filepath.Join(t.TempDir(), "b")
	e2e.MustRun(t, []string{"backup", "--from", plain.Addr(0), "--to", backup})
	ports, err := harness.FreePorts(3, 0)
	e2e.Must(t, err)
	secure := []string{"--tls", "--cacert", a.File("ca.crt")}
	create := append([]string{"--cluster", "create"}, secure...)
	for i, port := range ports {
		p := harness.NewProcess(fmt.Sprint("redis", i), filepath.Join(t.TempDir(), "redis"), e2e.Tool(t, "redis-server"), "--port", "0", "--tls-port", strconv.Itoa(port), "--bind", "127.0.0.1",
			"--save", "", "--cluster-enabled", "yes", "--tls-cluster", "yes", "--tls-auth-clients", "no", "--cluster-preferred-endpoint-type", "unknown-endpoint",
			"--tls-cert-file", a.File("server.crt"), "--tls-key-file", a.File("server.key"), "--tls-ca-cert-file", a.File("ca.crt"))
		e2e.Must(t, p.Start())
		t.Cleanup(func() { e2e.Must(t, p.Kill()) })
		create = append(create, harness.Addr(port))
	}
	cli := e2e.Tool(t, "redis-cli")
	e2e.Eventually(t, "the cluster is made", func() error {
		out, err := e2e.RunTool("", cli, append(create, "--cluster-yes")...)
		if err != nil && !strings.Contains(out, "is not empty") {
			return fmt.Errorf("%w %s", err, out)
		}
		return nil
	})
	for _, port := range ports {
		e2e.Eventually(t, "all slots are served", func() error {
			out, err := e2e.RunTool("", cli, append(secure, "-p", strconv.Itoa(port), "cluster", "info")...)
			if err != nil || !strings.Contains(out, "cluster_state:ok") {
				return fmt.Errorf("%v %s", err, out)
			}
			return nil
		})
	}
	e2e.MustRun(t, append([]string{"restore", "--from", backup, "--to", harness.Addr(ports[1]), "--verify"}, secure...), "restored 200 of 200 keys", "all data is there: yes")
}
