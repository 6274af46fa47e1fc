package tool

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/term"

	"github.com/quorate/quorate/certs"
	"github.com/quorate/quorate/tool/backup"
)

// This file defines the options with which tools connect to a server. They follow redis-cli.
//
// Other users of a machine can see every command line, so a password there is overwritten once it
// has been read (args_linux.go). It still causes a warning, because it was briefly visible and may
// be in the shell's history. REDISCLI_AUTH and --askpass avoid that exposure.

const passwordWarning = "Warning: other users of this machine may see a password on the command line, and the shell may save it in its history. " +
	"Use the environment variable REDISCLI_AUTH or --askpass instead (--askpass < FILE reads it from a file)."

// accessFlags holds the connection options.
type accessFlags struct {
	set                             *call
	name                            string // The flag that takes HOST:PORT.
	addr, url, host, user, password string
	socket                          string // The path of a Unix socket.
	port                            int
	timeout                         float64
	ask, quiet                      bool
	tls, insecure                   bool
	cert, key, caFile, caDir, sni   string
	db                              *int // nil unless the tool works in one database
}

// access adds the connection options to f; name is the option that takes host and port together.
// Unless that is --server, it says what the command works on, so help lists it first.
func access(f *call, name string) *accessFlags {
	a := &accessFlags{set: f, name: name}
	f.StringVar(&a.addr, name, "", "The server or any node of the cluster, as `HOST:PORT` or as a URL like that of --url")
	f.StringVarP(&a.host, "host", "h", "127.0.0.1", "Server `host` (default 127.0.0.1)")
	f.IntVarP(&a.port, "port", "p", 6379, "Server `port`")
	f.StringVarP(&a.socket, "socket", "s", "", "Connect to the Unix socket at `PATH`. A quorate-operator-socket needs no password and reaches the whole cluster")
	f.StringVarP(&a.url, "url", "u", "", "Server `URL`: redis://user:password@host:port, or rediss:// for TLS")
	f.StringVar(&a.user, "user", "", "Log in as the ACL user `NAME`")
	f.BoolVar(&a.ask, "askpass", false, askpassUsage)
	f.StringVarP(&a.password, "pass", "a", os.Getenv("REDISCLI_AUTH"), "Log in with this `password`. Other users of this machine may see it, so prefer --askpass or the environment variable REDISCLI_AUTH")
	f.BoolVar(&a.quiet, "no-auth-warning", false, "Do not warn about a password on the command line")
	f.BoolVar(&a.tls, "tls", false, "Connect with TLS")
	f.StringVar(&a.caFile, "cacert", "", "Verify the server with the CA certificates in `FILE` instead of the system's")
	f.StringVar(&a.caDir, "cacertdir", "", "Verify the server with the CA certificates in `DIR` instead of the system's")
	f.StringVar(&a.cert, "cert", "", "Present the client certificate in `FILE`")
	f.StringVar(&a.key, "key", "", "Read the private key of --cert from `FILE`")
	f.StringVar(&a.sni, "sni", "", "Require this `name` in the server's certificate. By default, names are not checked")
	f.BoolVar(&a.insecure, "insecure", false, "Do not verify the server's certificate. An attacker on the network can then read and change all traffic")
	f.Float64Var(&a.timeout, "timeout", 120, "Fail if a connection makes no progress for this many `seconds`")
	f.markConnection("host", "port", "socket", "url", "user", "askpass", "pass", "no-auth-warning",
		"tls", "cacert", "cacertdir", "cert", "key", "sni", "insecure", "timeout")
	if name == "server" {
		f.markConnection(name)
	}
	return a
}

// addDatabase adds --db, and allows a URL to name the database instead.
func (a *accessFlags) addDatabase(db *int) {
	a.db = db
	a.set.IntVarP(db, "db", "n", 0, "Select the database with this `NUMBER`. A URL can also end with /NUMBER")
	a.set.markConnection("db")
}

// addFallbacks adds --fallback, for tools that switch to another node after a failure.
func (a *accessFlags) addFallbacks(addrs *[]string) {
	a.set.Func("fallback", "Also try the node at `HOST:PORT`, which must belong to the same server or cluster. Can be repeated", func(addr string) error {
		*addrs = append(*addrs, addr)
		_, _, err := net.SplitHostPort(addr)
		return err
	})
	a.set.markConnection("fallback")
}

// readURL parses a server's URL, and stores its database unless --db overrides it.
func (a *accessFlags) readURL(text string) (server, error) {
	if a.db == nil {
		return parseServer(text)
	}
	s, db, err := parseURL(text)
	if err == nil && db != "" && !given(a.set, "db") {
		if *a.db, err = strconv.Atoi(db); err != nil {
			err = errors.New("invalid server URL: the database must be a number")
		}
	}
	return s, err
}

const askpassUsage = "Prompt for the password, or read it from standard input if that is not a terminal"

// named reports whether the command line specifies a server.
func (a *accessFlags) named() bool { return given(a.set, a.name, "url", "host", "port", "socket") }

// access validates the options and returns the connection settings. With --askpass, it prompts for
// the password.
func (a *accessFlags) access(ctx context.Context) (to backup.Access, err error) {
	if given(a.set, "socket") && given(a.set, "fallback") {
		return to, misused(a.set, "--fallback cannot be combined with -s")
	}
	// hide overwrites the original arguments, so continue with copies.
	typed := []string{a.password, a.url}
	if strings.Contains(a.addr, "://") {
		typed = append(typed, a.addr)
	}
	a.password, a.url, a.addr = strings.Clone(a.password), strings.Clone(a.url), strings.Clone(a.addr)
	seen := given(a.set, "pass")
	to = backup.Access{Addr: cmp.Or(a.addr, net.JoinHostPort(a.host, strconv.Itoa(a.port))), Timeout: time.Duration(a.timeout * float64(time.Second))}
	if a.url != "" && a.addr != "" {
		return to, fmt.Errorf("-u and --%s both name a server: use only one", a.name)
	}
	if text := cmp.Or(a.url, a.addr); a.url != "" || strings.Contains(text, "://") {
		u, err := a.readURL(text)
		if err != nil {
			return to, err
		}
		to.Addr, a.user, a.tls = u.addr, cmp.Or(a.user, u.user), a.tls || u.tls
		if u.password != "" && !seen {
			a.password, seen = u.password, true
		}
	}
	if seen {
		hide(typed)
		if !a.quiet {
			fmt.Fprintln(a.set.progress, passwordWarning)
		}
	}
	if a.socket != "" {
		if given(a.set, a.name, "url", "host", "port") || a.tls {
			return to, errors.New("-s cannot be combined with --tls or with another option that names a server")
		}
		if to.Addr, err = filepath.Abs(a.socket); err != nil {
			return to, err
		}
	} else if _, _, err := net.SplitHostPort(to.Addr); err != nil {
		return to, err
	}
	if a.timeout <= 0 {
		return to, errors.New("--timeout must be greater than 0")
	}
	if to.TLS, err = a.tlsConfig(); err != nil {
		return to, err
	}
	if a.ask {
		if a.password, err = askPassword(ctx, a.set.progress); err != nil {
			return to, fmt.Errorf("read the password: %w", err)
		}
	}
	if a.user != "" && a.password == "" {
		return to, errors.New("--user needs a password: set REDISCLI_AUTH, or pass --askpass or -a")
	}
	to.User, to.Password = a.user, a.password
	return to, nil
}

// tlsConfig returns the TLS configuration, or nil if TLS is off.
func (a *accessFlags) tlsConfig() (*tls.Config, error) {
	if !a.tls {
		for _, name := range []string{"cacert", "cacertdir", "cert", "key", "sni", "insecure"} {
			if given(a.set, name) { // The user expects TLS, so do not send a password without it.
				return nil, fmt.Errorf("--%s requires --tls", name)
			}
		}
		return nil, nil
	}
	if (a.cert == "") != (a.key == "") {
		return nil, errors.New("--cert and --key must be given together")
	}
	trust := certs.Trust{File: a.caFile, Dir: a.caDir}
	c, err := certs.Client(certs.Identity{CertFile: a.cert, KeyFile: a.key}, trust, a.sni)
	if err == nil && a.insecure {
		c.InsecureSkipVerify, c.VerifyConnection = true, nil
	}
	return c, err
}

// server is a parsed server URL.
type server struct {
	addr, user, password string
	tls                  bool
}

// parseServer reads a URL without a database.
func parseServer(text string) (server, error) {
	s, db, err := parseURL(text)
	if err == nil && db != "" && db != "0" {
		err = errors.New("the URL names a database: remove it from the URL (restore and verify have --db)")
	}
	return s, err
}

// parseURL parses redis://[[user:]password@]host[:port][/db], or rediss:// for TLS. Its errors
// never include text that could be a password.
func parseURL(text string) (s server, db string, err error) {
	scheme, rest, _ := strings.Cut(text, "://")
	if scheme != "redis" && scheme != "rediss" {
		return s, "", errors.New("invalid server URL: it must start with redis:// or, for TLS, rediss://")
	}
	s.tls = scheme == "rediss"
	if at := strings.LastIndexByte(rest, '@'); at >= 0 { // net/url needs more escaping than redis-cli.
		user, password, both := strings.Cut(rest[:at], ":")
		if !both {
			user, password = "", user
		}
		var bad error
		s.user, err = url.PathUnescape(user)
		s.password, bad = url.PathUnescape(password)
		if err != nil || bad != nil {
			return s, "", errors.New("invalid server URL: a % in the user or password must be followed by two hexadecimal digits (write %25 for a literal %)")
		}
		rest = rest[at+1:]
	}
	u, err := url.Parse(scheme + "://" + rest)
	if err != nil || u.Hostname() == "" {
		return s, "", errors.New("invalid server URL: expected redis://user:password@host:port")
	}
	s.addr = net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "6379"))
	return s, strings.Trim(u.Path, "/"), nil
}

// maxPassword is the maximum number of bytes read from a file or pipe as a password.
const maxPassword = 64 << 10

// askPassword reads a line from standard input. On a terminal, it prompts and disables echo.
func askPassword(ctx context.Context, prompt io.Writer) (string, error) {
	return askSecret(ctx, prompt, "Please input password: ")
}

// askSecret is like askPassword, with text as the prompt.
func askSecret(ctx context.Context, prompt io.Writer, text string) (string, error) {
	type answer struct {
		text string
		err  error
	}
	got, fd := make(chan answer, 1), int(os.Stdin.Fd())
	read := func() answer {
		line, err := bufio.NewReader(byteByByte{io.LimitReader(os.Stdin, maxPassword)}).ReadString('\n')
		switch {
		case errors.Is(err, io.EOF) && line != "": // The file has no final newline.
			err = nil
		case errors.Is(err, io.EOF):
			err = errors.New("standard input is empty and is not a terminal")
		}
		return answer{strings.TrimRight(line, "\r\n"), err}
	}
	if state, err := term.GetState(fd); err == nil {
		fmt.Fprint(prompt, text)
		defer fmt.Fprintln(prompt)
		defer func() { _ = term.Restore(fd, state) }() // The terminal may have been closed.
		read = func() answer {
			b, err := term.ReadPassword(fd)
			return answer{string(b), err}
		}
	}
	// Ends with the line or with the process, because a terminal read cannot be canceled.
	go func() { got <- read() }()
	select {
	case a := <-got:
		return a.text, a.err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// byteByByte keeps a buffer from reading ahead: the next line may be another secret.
type byteByByte struct{ io.Reader }

func (r byteByByte) Read(p []byte) (int, error) { return r.Reader.Read(p[:min(len(p), 1)]) }
