package security

import (
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorate/quorate/certs/certtest"
	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// secure is a server that uses TLS for clients, with its CA and certificates in dir.
type secure struct {
	*harness.Process
	t    *testing.T
	port string
	dir  string
	ca   *certtest.CA
}

// startProgram starts a program with arguments in which {port}, {other} and {dir} are replaced, and
// waits until it answers.
func startProgram(t *testing.T, program, dir string, ca *certtest.CA, args ...string) *secure {
	t.Helper()
	ports, err := harness.FreePorts(2, 0)
	e2e.Must(t, err)
	s := &secure{t: t, port: strconv.Itoa(ports[0]), dir: dir, ca: ca}
	fill := strings.NewReplacer("{port}", s.port, "{other}", strconv.Itoa(ports[1]), "{dir}", dir)
	for i := range args {
		args[i] = fill.Replace(args[i])
		if strings.HasSuffix(args[i], ".conf") {
			text, err := os.ReadFile(args[i])
			e2e.Must(t, err)
			e2e.Must(t, os.WriteFile(args[i], []byte(fill.Replace(string(text))), 0o600))
		}
	}
	s.Process = harness.NewProcess("secure", filepath.Join(t.TempDir(), "data"), program, args...)
	e2e.Must(t, s.Start())
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(s.LogTail(20))
		}
		if err := s.Stop(e2e.Timeout); err != nil {
			t.Error(err)
		}
	})
	e2e.Eventually(t, "redis-cli --tls PING", func() error { return s.says("PONG", "PING") })
	return s
}

func startSecure(t *testing.T, args ...string) *secure {
	t.Helper()
	program, err := harness.Binary()
	e2e.Must(t, err)
	dir, ca := e2e.CourseCerts(t)
	return startProgram(t, program, dir, ca, append([]string{"--quorate-metrics-port", "0"}, args...)...)
}

// cli runs redis-cli with the named certificate, or with none if the name is empty.
func (s *secure) cli(name string, args ...string) string {
	s.t.Helper()
	all := []string{"-p", s.port, "--tls", "--cacert", filepath.Join(s.dir, "ca.crt")}
	if name != "" {
		all = append(all, "--cert", filepath.Join(s.dir, name+".crt"), "--key", filepath.Join(s.dir, name+".key"))
	}
	cmd := exec.Command("redis-cli", append(all, args...)...)
	// Kill fails if the process has already exited.
	timer := time.AfterFunc(e2e.ReplyTimeout, func() { _ = cmd.Process.Kill() })
	defer timer.Stop()
	out, _ := cmd.CombinedOutput() // The output includes any error.
	return strings.TrimSpace(string(out))
}

// says checks the reply that a client with a certificate receives.
func (s *secure) says(want string, args ...string) error {
	if got := s.cli("client", args...); got != want {
		return fmt.Errorf("%s: %q, want %q", strings.Join(args, " "), got, want)
	}
	return nil
}

// logs waits for a text in the log.
func (s *secure) logs(want string) {
	s.t.Helper()
	e2e.Eventually(s.t, "the log says "+want, func() error {
		text, err := os.ReadFile(s.LogPath())
		if err == nil && !strings.Contains(string(text), want) {
			err = errors.New("it doesn't")
		}
		return err
	})
}

// serial returns the serial number of the server's certificate.
func (s *secure) serial() (number string, err error) {
	c, err := tls.Dial("tcp", "127.0.0.1:"+s.port, &tls.Config{InsecureSkipVerify: true, VerifyConnection: func(state tls.ConnectionState) error {
		number = state.PeerCertificates[0].SerialNumber.String()
		return nil
	}})
	if err == nil {
		return number, c.Close()
	}
	if number != "" {
		return number, nil // The server also requires a client certificate.
	}
	return "", err
}

// TestTLSExercise runs the course's TLS exercise with command-line options, and then with a
// configuration file.
func TestTLSExercise(t *testing.T) {
	t.Parallel()
	needCLI(t)
	flags := []string{"--tls-port", "{port}", "--port", "0", "--tls-cert-file", "{dir}/server.crt", "--tls-key-file", "{dir}/server.key", "--tls-ca-cert-file", "{dir}/ca.crt"}
	s := startSecure(t, flags...)
	if info := s.cli("client", "INFO"); !strings.Contains(info, "redis_version:") || !strings.Contains(info, "tcp_port:"+s.port) || !strings.Contains(info, "tls_cert_ends:") {
		t.Errorf("INFO: %s", info)
	}
	if got := s.cli("", "PING"); strings.Contains(got, "PONG") {
		t.Error("a client without a certificate was let in")
	}
	s.logs("it presented no certificate")
	if got := s.cli("server", "PING"); strings.Contains(got, "PONG") {
		t.Error("a client with a server's certificate was let in")
	}
	s.logs("is not valid for client authentication")
	if out, _ := exec.Command("redis-cli", "-p", s.port, "PING").CombinedOutput(); strings.Contains(string(out), "PONG") {
		t.Error("a client without TLS was let in")
	}
	s.logs("it does not use TLS")
	e2e.Must(t, s.Signal(syscall.SIGINT))
	<-s.Exited()
	if s.ExitCode() != 0 {
		t.Errorf("after Ctrl-C: status %d", s.ExitCode())
	}

	dir, ca := e2e.CourseCerts(t)
	file := filepath.Join(dir, "redis.conf")
	e2e.Must(t, os.WriteFile(file, []byte("port 0\ntls-port {port}\ntls-cert-file {dir}/server.crt\ntls-key-file {dir}/server.key\ntls-ca-cert-file {dir}/ca.crt\n"+
		"tls-auth-clients no\ntls-protocols \"TLSv1.2 TLSv1.3\"\ntls-prefer-server-ciphers yes\ntls-session-caching no\n"+
		"tls-session-cache-size 4500\ntls-session-cache-timeout 30\ntls-replication yes\nquorate-metrics-port 0\n"), 0o600))
	program, err := harness.Binary()
	e2e.Must(t, err)
	s = startProgram(t, program, dir, ca, file)
	if got := s.cli("", "PING"); got != "PONG" {
		t.Errorf("tls-auth-clients no: %s", got)
	}
}

func needCLI(t *testing.T) {
	t.Helper()
	if _, err := exec.LookPath("redis-cli"); err != nil {
		t.Skip(err)
	}
}

// TestTLSConfigSet enables TLS at runtime, swaps the ports and replaces the certificate file.
func TestTLSConfigSet(t *testing.T) {
	t.Parallel()
	needCLI(t)
	s := startSecure(t, "--tls-port", "{port}", "--port", "{other}", "--tls-cert-file", "{dir}/server.crt", "--tls-key-file", "{dir}/server.key", "--tls-ca-cert-file", "{dir}/ca.crt")
	e2e.Must(t, s.says("OK", "SET", "k", "v"))
	const refused = "ERR CONFIG SET failed (possibly related to argument '%s') - Unable to update TLS configuration. Check server logs."
	e2e.Must(t, s.says(fmt.Sprintf(refused, "tls-cert-file"), "CONFIG", "SET", "maxclients", "77", "tls-cert-file", "/missing"))
	e2e.Must(t, s.says("maxclients\n10000", "CONFIG", "GET", "maxclients"))
	e2e.Must(t, s.says(fmt.Sprintf(refused, "tls-ciphersuites"), "CONFIG", "SET", "tls-ciphersuites", "TLS_CHACHA20_POLY1305_SHA256"))
	s.logs("the TLS 1.3 suites are not configurable")
	e2e.Must(t, s.says("OK", "CONFIG", "SET", "tls-protocols", "TLSv1.2", "tls-ciphers", "ECDHE-ECDSA-AES256-GCM-SHA384"))
	if got := s.cli("client", "--tls-ciphers", "ECDHE-ECDSA-AES128-GCM-SHA256", "PING"); got == "PONG" {
		t.Error("a suite that tls-ciphers doesn't name is spoken")
	}
	e2e.Must(t, s.says("v", "GET", "k"))

	before, err := s.serial()
	e2e.Must(t, err)
	e2e.Must(t, s.ca.IssueTo(s.dir, "server", certtest.Leaf{Until: time.Now().Add(time.Hour)}))
	e2e.Eventually(t, "the new certificate is shown", func() error {
		if now, err := s.serial(); err != nil || now == before {
			return fmt.Errorf("%s, %w", now, err)
		}
		return nil
	})
	s.logs("the certificate or its CA certificate expires soon")

	e2e.Must(t, s.says("OK", "CONFIG", "SET", "tls-port", "0", "port", s.port))
	if out, err := exec.Command("redis-cli", "-p", s.port, "GET", "k").CombinedOutput(); string(out) != "v\n" {
		t.Errorf("without TLS: %s, %v", out, err)
	}
	if out, err := exec.Command("redis-cli", "-p", s.port, "CONFIG", "SET", "tls-port", s.port, "port", "0").CombinedOutput(); string(out) != "OK\n" {
		t.Errorf("back: %s, %v", out, err)
	}
	e2e.Must(t, s.says("v", "GET", "k"))
}

// TestTLSMigrate migrates a key to redis-server and back. With tls-cluster, MIGRATE uses TLS.
func TestTLSMigrate(t *testing.T) {
	e2e.LongOnly(t)
	t.Parallel()
	needCLI(t)
	redis, err := exec.LookPath("redis-server")
	if err != nil {
		t.Skip(err)
	}
	flags := []string{"--tls-port", "{port}", "--port", "0", "--tls-cluster", "yes", "--tls-cert-file", "{dir}/server.crt", "--tls-key-file", "{dir}/server.key",
		"--tls-client-cert-file", "{dir}/client.crt", "--tls-client-key-file", "{dir}/client.key", "--tls-ca-cert-file", "{dir}/ca.crt"}
	here := startSecure(t, append([]string{}, flags...)...)
	there := startProgram(t, redis, here.dir, here.ca, append([]string{"--save", ""}, flags...)...)
	e2e.Must(t, here.says("OK", "SET", "k", "v"))
	e2e.Must(t, here.says("OK", "MIGRATE", "127.0.0.1", there.port, "k", "0", "5000"))
	e2e.Must(t, there.says("v", "GET", "k"))
	e2e.Must(t, there.says("OK", "MIGRATE", "127.0.0.1", here.port, "k", "0", "5000"))
	e2e.Must(t, here.says("v", "GET", "k"))
}

// TestGenCerts checks that the certificates from gen-certs.sh work as documented, and that the
// script keeps valid ones.
func TestGenCerts(t *testing.T) {
	e2e.LongOnly(t)
	t.Parallel()
	needCLI(t)
	root, err := harness.Root()
	e2e.Must(t, err)
	dir := filepath.Join(t.TempDir(), "certs")
	generate := func(names ...string) string {
		t.Helper()
		out, err := exec.Command(filepath.Join(root, "scripts", "gen-certs.sh"), append([]string{dir}, names...)...).CombinedOutput()
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return string(out)
	}
	if out := generate(); strings.Count(out, "made ") != 4 || !strings.Contains(out, "redis-cli --tls") {
		t.Errorf("the first time: %s", out)
	}
	if out := generate(); strings.Contains(out, "made ") {
		t.Errorf("the second time: %s", out)
	}
	if out := generate("one.example", "127.0.0.1"); strings.Count(out, "made ") != 2 {
		t.Errorf("with another name: %s", out)
	}
	for _, key := range []string{"ca", "server", "client", "both"} {
		info, err := os.Stat(filepath.Join(dir, key+".key"))
		e2e.Must(t, err)
		if info.Mode().Perm() != 0o600 {
			t.Errorf("%s.key has mode %v", key, info.Mode())
		}
	}
	program, err := harness.Binary()
	e2e.Must(t, err)
	s := startProgram(t, program, dir, nil, "--quorate-metrics-port", "0", "--port", "0", "--tls-port", "{port}", "--tls-cert-file", "{dir}/server.crt",
		"--tls-key-file", "{dir}/server.key", "--tls-ca-cert-file", "{dir}/ca.crt")
	if got := s.cli("both", "PING"); got != "PONG" {
		t.Errorf("with the general certificate: %s", got)
	}
	if got := s.cli("server", "PING"); got == "PONG" {
		t.Error("a client with the server's certificate was let in")
	}
}
