package luagen

import (
	"testing"
	"time"

	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

const (
	replyTimeout = 20 * time.Second

	// noReply stands for the reply of a server that crashed or did not answer in time.
	noReply = "-no reply: the server crashed or timed out"
)

// scriptArguments follow the script in EVAL: one key, and three elements of ARGV.
var scriptArguments = []string{"1", "key", "0100", "text", "2.5"}

// A server is one process that runs programs. It is not safe for concurrent use.
type server struct {
	t       testing.TB
	cluster *harness.Cluster
	conn    *wire.Conn
}

// startQuorate starts one node without fsync. Its limits are far above what a program needs, and
// end a miscompiled loop early.
func startQuorate(t testing.TB) *server {
	return start(t, harness.Options{Args: []string{
		"--appendfsync", "no", "--quorate-script-steps", "20000000", "--quorate-script-memory", "128mb",
	}})
}

// startRedis starts redis-server in the C locale, because Lua compares strings with strcoll.
func startRedis(t testing.TB) *server {
	if _, err := (harness.Redis{}).Binary(); err != nil {
		t.Skip("redis-server is not installed")
	}
	return start(t, harness.Options{Kind: harness.Redis{}, Env: []string{"LC_ALL=C"}})
}

func start(t testing.TB, o harness.Options) *server {
	o.Nodes, o.Loopback = 1, true
	s := &server{t: t, cluster: harness.New(t, o)}
	if err := s.dial(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.conn.Close() })
	return s
}

func (s *server) dial() error {
	conn, err := wire.Dial(s.t.Context(), s.cluster.Addr(0), replyTimeout)
	if err == nil {
		s.conn = conn
	}
	return err
}

// run returns the raw replies to programs. If the server crashes or hangs, run restarts it and
// sends the programs one at a time to find the cause. An error means that the restart failed.
func (s *server) run(programs ...*program) ([]string, error) {
	replies, err := s.pipeline(programs)
	if err == nil {
		return replies, nil
	}
	s.t.Logf("restarting a server after %v:\n%s", err, s.cluster.LogTails(20))
	if err := s.restart(); err != nil {
		return nil, err
	}
	if len(programs) == 1 {
		return []string{noReply}, nil
	}
	for _, p := range programs {
		reply, err := s.run(p)
		if err != nil {
			return nil, err
		}
		replies = append(replies, reply...)
	}
	return replies, nil
}

// pipeline sends the programs, and then SCRIPT FLUSH to release their memory.
func (s *server) pipeline(programs []*program) ([]string, error) {
	var request []byte
	var wanted []bool // for each command, whether it is an EVAL
	add := func(args ...string) {
		request = wire.AppendCommand(request, args...)
		wanted = append(wanted, args[0] == "EVAL")
	}
	for _, p := range programs {
		if p.resp3 {
			add("HELLO", "3")
		}
		add(append([]string{"EVAL", p.text}, scriptArguments...)...)
		if p.resp3 {
			add("HELLO", "2")
		}
	}
	add("SCRIPT", "FLUSH")

	// The writer ends when the server has read the request or the connection is closed. A failed
	// write shows as a missing reply.
	written := make(chan struct{})
	go func() {
		defer close(written)
		s.conn.Write(request)
	}()
	defer func() { <-written }()
	var replies []string
	for _, isEval := range wanted {
		reply, err := s.conn.Receive()
		if err != nil {
			s.conn.Close()
			return nil, err
		}
		if isEval {
			replies = append(replies, string(reply.Raw))
		}
	}
	return replies, nil
}

// restart starts the server without its data, so that it does not replay the program.
func (s *server) restart() error {
	if err := s.cluster.Kill(0); err != nil {
		s.t.Error(err) // a panic in the log
	}
	if err := s.cluster.Wipe(0); err != nil {
		return err
	}
	if err := s.cluster.Restart(0); err != nil {
		return err
	}
	if err := s.cluster.WaitReady(s.t.Context()); err != nil {
		return err
	}
	return s.dial()
}
