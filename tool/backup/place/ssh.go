package place

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pkg/sftp"
	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"

	"github.com/quorate/quorate/internal/monotonic"
)

// login holds the settings for connecting to an SSH server. The server's host key must be in a
// known_hosts file, because a man in the middle could otherwise read or substitute backups.
// ~/.ssh/config is not read.
type login struct {
	addr, user, password string
	key                  string // The private key file; "" selects the agent and default keys.
	known                []string
}

func newLogin(u *url.URL) (*login, error) {
	query := u.Query()
	if err := checkQuery(query, "key=FILE and known_hosts=FILE", "key", "known_hosts"); err != nil {
		return nil, err
	}
	l := &login{addr: u.Host, user: u.User.Username(), password: os.Getenv(PasswordVariable), key: query.Get("key")}
	if u.Port() == "" {
		l.addr = net.JoinHostPort(u.Hostname(), "22")
	}
	if password, given := u.User.Password(); given {
		l.password = password
	}
	if l.user == "" {
		me, err := user.Current()
		if err != nil {
			return nil, fmt.Errorf("cannot determine the user name: use sftp://USER@HOST: %w", err)
		}
		l.user = me.Username
	}
	if file := query.Get("known_hosts"); file != "" {
		l.known = []string{file}
		return l, nil
	}
	for _, file := range []string{inHome("known_hosts"), "/etc/ssh/ssh_known_hosts"} {
		if _, err := os.Stat(file); err == nil {
			l.known = append(l.known, file)
		}
	}
	return l, nil
}

// inHome returns the path of a file of the user's SSH client.
func inHome(name string) string {
	home, _ := os.UserHomeDir() // Without a home directory, the path is relative.
	return filepath.Join(home, ".ssh", name)
}

// methods returns the available authentication methods. closes disconnects from the SSH agent.
func (l *login) methods() (all []ssh.AuthMethod, closes func(), err error) {
	closes = func() {}
	var signers []ssh.Signer
	files := []string{inHome("id_ed25519"), inHome("id_ecdsa"), inHome("id_rsa")}
	if l.key != "" {
		files = []string{l.key}
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err == nil {
			var s ssh.Signer
			if s, err = ssh.ParsePrivateKey(text); err == nil {
				signers = append(signers, s)
			}
		}
		switch {
		case l.key == "" || err == nil:
		case errors.As(err, new(*ssh.PassphraseMissingError)):
			return nil, closes, fmt.Errorf("the key %s has a passphrase: add it to an agent with ssh-add, and remove key= from the URL", file)
		default:
			return nil, closes, fmt.Errorf("the key %s: %w", file, err)
		}
	}
	if socket := os.Getenv("SSH_AUTH_SOCK"); socket != "" && l.key == "" {
		if c, err := net.Dial("unix", socket); err == nil {
			closes = func() { c.Close() }
			if more, err := agent.NewClient(c).Signers(); err == nil {
				signers = append(more, signers...)
			}
		}
	}
	if len(signers) > 0 {
		all = append(all, ssh.PublicKeys(signers...))
	}
	if l.password != "" {
		all = append(all, ssh.Password(l.password), ssh.KeyboardInteractive(func(_, _ string, questions []string, _ []bool) ([]string, error) {
			return slices.Repeat([]string{l.password}, len(questions)), nil
		}))
	}
	if len(all) == 0 {
		err = fmt.Errorf("there is neither a key (in ~/.ssh, in an agent, or as key=FILE) nor a password (%s)", PasswordVariable)
	}
	return all, closes, err
}

// session is an authenticated SFTP connection.
type session struct {
	*sftp.Client
	conn    *activityConn
	timeout time.Duration
	lost    atomic.Bool
}

// activityConn records the time of the last read or write, in monotonic ns.
type activityConn struct {
	net.Conn
	last atomic.Int64
}

func (m *activityConn) Read(b []byte) (int, error) {
	n, err := m.Conn.Read(b)
	m.last.Store(monotonic.Now())
	return n, err
}

func (m *activityConn) Write(b []byte) (int, error) {
	n, err := m.Conn.Write(b)
	m.last.Store(monotonic.Now())
	return n, err
}

func (l *login) connect(ctx context.Context, timeout time.Duration) (*session, error) {
	known, err := loadKnownHost(l.known, l.addr)
	if err != nil {
		return nil, err
	}
	methods, closes, err := l.methods()
	defer closes()
	if err != nil {
		return nil, err
	}
	tcp, err := dial(ctx, l.addr, timeout)
	if err != nil {
		return nil, err
	}
	s := &session{conn: &activityConn{Conn: tcp}, timeout: timeout}
	err = s.withWatchdog(ctx, func() error {
		c, channels, requests, err := ssh.NewClientConn(s.conn, l.addr, &ssh.ClientConfig{User: l.user, Auth: methods, HostKeyCallback: known.verify, HostKeyAlgorithms: known.algorithms()})
		if err != nil {
			return err
		}
		s.Client, err = sftp.NewClient(ssh.NewClient(c, channels, requests), sftp.UseConcurrentWrites(true))
		if err != nil {
			return fmt.Errorf("the server accepts SSH but not SFTP: %w", err)
		}
		return nil
	})
	if err == nil {
		return s, nil
	}
	tcp.Close()
	if host, ok := errors.AsType[refusedHost](err); ok {
		return nil, host
	}
	if strings.Contains(err.Error(), "unable to authenticate") {
		return nil, permissionError{fmt.Errorf("login failed for user %s: %w", l.user, err)}
	}
	return nil, err
}

// withWatchdog calls do, and closes the connection if it stays idle for too long or ctx ends. The
// library's calls would otherwise block forever.
func (s *session) withWatchdog(ctx context.Context, do func() error) error {
	began, done, watching := monotonic.Now(), make(chan struct{}), make(chan error)
	// Ends when do returns, and sends its reason for closing the connection, if any.
	go func() {
		tick := time.NewTicker(max(s.timeout/8, time.Millisecond))
		defer tick.Stop()
		var why error
		for {
			select {
			case <-done:
				watching <- why
				return
			case <-ctx.Done():
				why = ctx.Err()
			case now := <-tick.C:
				if why != nil || time.Duration(monotonic.Of(now)-max(began, s.conn.last.Load())) < s.timeout {
					continue
				}
				why = temporaryError{fmt.Errorf("no data was transferred for %v", s.timeout)}
			}
			s.end()
			<-done
			watching <- why
			return
		}
	}()
	err := do()
	close(done)
	why := <-watching
	switch {
	case err == nil:
		return nil
	case why != nil:
		return why
	case isTemporary(err) || errors.Is(err, sftp.ErrSSHFxConnectionLost):
		s.end()
		return temporaryError{err}
	}
	return err
}

func (s *session) isLost() bool { return s.lost.Load() }

func (s *session) end() {
	s.lost.Store(true)
	s.conn.Close()
}
