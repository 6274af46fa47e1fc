package transport

import (
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
)

// seenLog is an observer that wants all commands: the slow ones, and the large ones.
type seenLog struct {
	mu         sync.Mutex
	ofOperator []string
	large      []string
}

func (l *seenLog) Wants(time.Duration) bool       { return true }
func (l *seenLog) Limits() (request, reply int64) { return 0, 0 }

func (l *seenLog) Slow(c SlowCommand) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.Operator {
		l.ofOperator = append(l.ofOperator, string(c.Args[0]))
	}
}

func (l *seenLog) Large(c LargeCommand) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.large = append(l.large, string(c.Args[0]))
}

// idOf returns the number of a connection, and its session.
func idOf(t *testing.T, srv *Server, c *client) (string, *Session) {
	t.Helper()
	c.send("client id")
	line, err := c.r.ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	text := strings.Trim(line, ":\r\n")
	id, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return text, srv.sessions.find(id)
}

// TestClientsDontReachTheOperator: what a client may do to other connections it can't do to the operator's. Else somebody with a
// leaked password could keep the operator from changing that.
func TestClientsDontReachTheOperator(t *testing.T) {
	srv, _, addr := plainServer(t)
	connect := operatorOf(t, srv)
	operator, other, c := connect(), connect(), dial(t, addr)
	id, session := idOf(t, srv, operator)
	for _, request := range []string{"type normal", "type normal skipme yes", "id " + id, "not-user default", "not-id 1000", "flags N", "addr " + session.addr, "laddr " + session.laddr} {
		c.do("client kill "+request, ":0\r\n")
	}
	c.do("client kill "+session.addr, "-ERR No such client\r\n")
	for _, command := range []string{"kill", "list"} {
		c.do("client "+command+" user (operator)", "-ERR No such user '(operator)'\r\n")
	}
	c.do("client list id "+id, "$0\r\n\r\n")
	c.do("client tracking on redirect "+id, "-ERR The client ID you want redirect to does not exist\r\n")
	if n := srv.Stats().Connected; n != 1 {
		t.Errorf("%d clients are connected, want the one that isn't the operator's", n)
	}

	operator.send("blpop nothing 0")
	waiting(t, srv, 1)
	c.do("client unblock "+id, ":0\r\n")
	other.do("client unblock "+id, ":1\r\n") // operators do reach each other
	operator.want("*-1\r\n")
}

// TestOperatorActingAsUser: who tries out at the operator's socket what a user may do keeps his connection, and doesn't see more than the user.
func TestOperatorActingAsUser(t *testing.T) {
	srv, _, addr := plainServer(t)
	if _, err := srv.Users().Set("app", []string{"on", ">pw", "~*", "+@all"}); err != nil {
		t.Fatal(err)
	}
	connect := operatorOf(t, srv)
	operator, other, c := connect(), connect(), dial(t, addr)
	id, _ := idOf(t, srv, other)
	operator.do("auth app pw", "+OK\r\n")
	operator.do("client kill id "+id, ":0\r\n")
	c.do("client kill user app", ":0\r\n")
	operator.do("client kill user app skipme no", ":1\r\n") // himself
	operator.closed()
	other.do("ping", "+PONG\r\n")
}

// TestOperatorIsNotWatched: clients see nothing of what the operator does.
func TestOperatorIsNotWatched(t *testing.T) {
	log := &seenLog{}
	srv, addr := startServer(t, Options{Router: plainRouter{newFakeGroup(fsm.Options{})}, Slow: log, Sizes: log})
	connect := operatorOf(t, srv)
	operator, watching, c, seen := connect(), connect(), dial(t, addr), dial(t, addr)
	seen.do("monitor", "+OK\r\n")
	watching.do("monitor", "+OK\r\n")
	operator.do("set secret 1", "+OK\r\n")
	operator.send("multi", "get secret", "exec")
	operator.want("+OK\r\n+QUEUED\r\n*1\r\n$1\r\n1\r\n")
	operator.do("echo x", "$1\r\nx\r\n")
	c.do("get k", "$-1\r\n")
	if line, _ := seen.r.ReadString('\n'); !strings.HasSuffix(line, `"get" "k"`+"\r\n") {
		t.Errorf("a client that monitors sees %q first, want its neighbour's command", line)
	}
	if line, _ := watching.r.ReadString('\n'); !strings.HasSuffix(line, `"set" "secret" "1"`+"\r\n") {
		t.Errorf("an operator who monitors sees %q first, want the other operator's command", line)
	}
	log.mu.Lock()
	defer log.mu.Unlock()
	if slices.Contains(log.large, "set") || slices.Contains(log.large, "echo") || !slices.Contains(log.large, "get") {
		t.Errorf("reported as large: %q, want only the client's", log.large)
	}
	if !slices.Contains(log.ofOperator, "set") || !slices.Contains(log.ofOperator, "echo") {
		t.Errorf("reported as the operator's: %q, want all that he has sent", log.ofOperator)
	}
}

// TestOperatorAndOtherNodes: a client of another node doesn't reach the operator here either.
func TestOperatorAndOtherNodes(t *testing.T) {
	srv, _, addr := plainServer(t)
	operator, c := operatorOf(t, srv)(), dial(t, addr)
	id, _ := idOf(t, srv, operator)
	c.do("ping", "+PONG\r\n")
	for name, args := range map[string]string{"CLIENT KILL": "CLIENT KILL ID " + id, "CLIENT UNBLOCK": "CLIENT UNBLOCK " + id, "INVALID": "INVALID " + id + " all"} {
		var words [][]byte
		for word := range strings.FieldsSeq(args) {
			words = append(words, []byte(word))
		}
		if reply, err := srv.Answer(appendRequest(nil, name, words)); err != nil || string(reply) != ":0\r\n" {
			t.Errorf("%s for another node: %q, %v", args, reply, err)
		}
	}
	operator.do("ping", "+PONG\r\n")
}

// TestOperatorKeepsDescriptor: where a node lacks descriptors its clients give theirs back first, however long the operator has been idle.
func TestOperatorKeepsDescriptor(t *testing.T) {
	srv, _, addr := plainServer(t)
	operator := operatorOf(t, srv)()
	operator.do("ping", "+PONG\r\n")
	c := dial(t, addr)
	c.do("ping", "+PONG\r\n")
	srv.giveBack(1)
	c.closed()
	operator.do("ping", "+PONG\r\n")
}

// seenCommands are the names of all commands that an Observer has heard of.
type seenCommands struct {
	mu  sync.Mutex
	all []string
}

func (c *seenCommands) note(spec *command.Spec) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.all = append(c.all, spec.FullName())
}

func (c *seenCommands) Commands(spec *command.Spec, _ int, _ time.Duration, _ bool) { c.note(spec) }
func (c *seenCommands) Failure(spec *command.Spec, _ bool)                          { c.note(spec) }

// TestOperatorIsNotCounted: figures that clients read are about clients.
func TestOperatorIsNotCounted(t *testing.T) {
	seen := &seenCommands{}
	srv, addr := startServer(t, Options{Router: plainRouter{newFakeGroup(fsm.Options{})}, Observer: seen})
	connect := operatorOf(t, srv)
	for range operatorsFree + 1 {
		operator := connect()
		operator.do("set secret 1", "+OK\r\n")
		operator.do("incr", "-ERR wrong number of arguments for 'incr' command\r\n")
		operator.send("multi", "lpush secret 1", "echo x", "exec")
		operator.want("+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n-WRONGTYPE Operation against a key holding the wrong kind of value\r\n$1\r\nx\r\n")
		operator.do("subscribe c", "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n")
	}
	dial(t, addr).do("get k", "$-1\r\n")
	st := srv.Stats()
	if st.Connected != 1 || st.TotalConnections != 1 || st.Commands != 1 || st.ErrorReplies != 0 || len(st.Errors) != 0 || st.PubSub.Clients != 0 || st.InputBytes != 7 {
		t.Errorf("the server's figures: %+v", st)
	}
	seen.mu.Lock()
	defer seen.mu.Unlock()
	if !slices.Equal(seen.all, []string{"get"}) {
		t.Errorf("commands that are counted: %q", seen.all)
	}
}

// TestDirectivesDontEndTheOperator: nor do those that a client has set.
func TestDirectivesDontEndTheOperator(t *testing.T) {
	srv, _, addr := plainServer(t)
	operator, c, idle := operatorOf(t, srv)(), dial(t, addr), dial(t, addr)
	operator.do("ping", "+PONG\r\n")
	idle.do("ping", "+PONG\r\n")
	srv.Limits().OutputHard.Store(8)
	srv.Limits().IdleTimeout.Store(1)
	srv.tidy(time.Now().Add(2 * time.Second))
	srv.Retire()
	idle.closed()
	c.closed()
	operator.do("echo 0123456789", "$10\r\n0123456789\r\n")
	operator.do("subscribe c", "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n")
	operator.do("ping", "*2\r\n$4\r\npong\r\n$0\r\n\r\n")
}
