package adopt

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/quorate/quorate/manager/state"
)

// TestExamineRefuses: what can't become a database is refused with the reason, and nothing was changed there.
func TestExamineRefuses(t *testing.T) {
	const plain = "quorate_version:0.4.0\r\nredis_mode:standalone\r\nrole:master\r\nfeature_level:4\r\n"
	for name, c := range map[string]struct{ info, config, user, want string }{
		"redis":         {info: "redis_version:7.0.15\r\nredis_mode:standalone\r\n", want: "is Redis 7.0.15"},
		"stranger":      {info: "hello\r\n", want: "is not a Quorate server"},
		"cluster":       {info: strings.Replace(plain, "standalone", "cluster", 1), want: "cluster mode"},
		"sentinel":      {info: strings.Replace(plain, "standalone", "sentinel", 1), want: "is a sentinel"},
		"old":           {info: strings.Replace(plain, "level:4", "level:3", 1), want: "feature level 3, but 4 is required"},
		"loading":       {info: plain + "loading:1\r\n", want: "still loading"},
		"replica":       {info: strings.Replace(plain, "master", "slave", 1), want: "replicates from another server"},
		"TLS of links":  {info: plain, config: "tls-cluster yes", want: "pass --tls-cert-file, --tls-key-file and --tls-ca-cert-file"},
		"TLS of others": {info: plain, config: "tls-replication yes", want: "pass --tls-cert-file, --tls-key-file and --tls-ca-cert-file"},
		"TLS":           {info: plain, config: "tls-port 7000", want: "port 7000 with TLS"},
		"TLS or not":    {info: plain, config: "quorate-client-tls optional", want: "set it to required or no"},
		"databases":     {info: plain, config: "databases 32", want: "databases 32"},
		"narrow user":   {info: plain, user: "~app:*", want: "is restricted (~app:*"},
		"open":          {info: plain, user: "nopass", want: "has no password"},
		"wrong":         {want: "rejected the user name or password"},
		"not ready":     {info: "-TRYAGAIN this server belongs to no cluster yet", want: "belongs to no cluster yet"},
		"may not do it": {info: "-NOPERM this user has no permissions", want: "must have all permissions"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newFake(t, c.info, c.config, c.user)
			_, err := Examine(t.Context(), Source{Address: s.address, User: "default", Password: "the-secret"})
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%v, want %q in it", err, c.want)
			} else if p, ok := err.(*state.Problem); !ok || strings.Contains(err.Error(), "the-secret") || name == "not ready" && !p.Busy {
				t.Errorf("%T %v", err, err)
			}
			s.mu.Lock()
			defer s.mu.Unlock()
			for _, command := range s.got {
				if !slices.Contains([]string{"PING", "HELLO", "AUTH", "INFO", "CONFIG GET", "ACL GETUSER", "CLUSTER STATE"}, command) {
					t.Errorf("it was sent %s", command)
				}
			}
		})
	}
}

// fake is a server that says what a test wants.
type fake struct {
	address, info, config, user string

	mu  sync.Mutex
	got []string // commands
}

func newFake(t *testing.T, info, config, user string) *fake {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	s := &fake{address: l.Addr().String(), info: info, config: config, user: user}
	go func() { // ends with the test
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go s.serve(conn) // ends with the connection
		}
	}()
	return s
}

func (s *fake) serve(conn net.Conn) {
	defer conn.Close()
	for r := bufio.NewReader(conn); ; {
		args, err := readCommand(r)
		if err != nil {
			return
		}
		word := strings.ToUpper(args[0])
		if len(args) > 1 && word != "AUTH" && word != "INFO" && word != "HELLO" {
			word += " " + strings.ToUpper(args[1])
		}
		s.mu.Lock()
		s.got = append(s.got, word)
		s.mu.Unlock()
		_, _ = io.WriteString(conn, s.reply(word, args)) // who has asked may be gone
	}
}

func (s *fake) reply(word string, args []string) string {
	switch {
	case word == "AUTH" && s.info == "":
		return "-WRONGPASS invalid username-password pair or user is disabled.\r\n"
	case word == "AUTH":
		return "+OK\r\n"
	case word == "INFO" && strings.HasPrefix(s.info, "-"):
		return s.info + "\r\n"
	case word == "INFO":
		return bulk(s.info)
	case word == "CONFIG GET":
		_, port, _ := net.SplitHostPort(s.address)
		is := map[string]string{"port": port, "tls-port": "0", "tls-cluster": "no", "quorate-client-tls": "no", "databases": "16", "protected-mode": "yes"}
		if name, value, ok := strings.Cut(s.config, " "); ok {
			is[name] = value
		}
		text := fmt.Sprintf("*%d\r\n", 2*len(args[2:]))
		for _, name := range args[2:] {
			text += bulk(name) + bulk(is[name])
		}
		return text
	case word == "ACL GETUSER" && s.user == "nopass":
		return "*4\r\n" + bulk("flags") + "*2\r\n" + bulk("on") + bulk("nopass") + bulk("passwords") + "*0\r\n"
	case word == "ACL GETUSER":
		return "*10\r\n" + bulk("flags") + "*1\r\n" + bulk("on") + bulk("passwords") + "*1\r\n" + bulk("ab12") + bulk("commands") + bulk("+@all") + bulk("keys") + bulk(s.user) + bulk("channels") + bulk("&*")
	default:
		return "-ERR unknown command\r\n"
	}
}

func bulk(text string) string { return fmt.Sprintf("$%d\r\n%s\r\n", len(text), text) }

func readCommand(r *bufio.Reader) (args []string, err error) {
	count := func() int {
		line, failed := r.ReadString('\n')
		if failed != nil || len(line) < 3 {
			err = io.ErrUnexpectedEOF
			return 0
		}
		n, _ := strconv.Atoi(strings.TrimSpace(line[1:])) // the client library writes it
		return n
	}
	for n := count(); n > 0 && err == nil; n-- {
		b := make([]byte, count()+2)
		if _, failed := io.ReadFull(r, b); failed != nil {
			return nil, failed
		}
		args = append(args, string(b[:len(b)-2]))
	}
	if err == nil && len(args) == 0 {
		err = io.ErrUnexpectedEOF
	}
	return args, err
}
