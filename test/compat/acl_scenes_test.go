package compat

import (
	"errors"
	"io"
	"net"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/wire"
)

// Scenes are about users whose permissions change while they are connected, and about what
// is shown of passwords. testdata/acl/scenes.txt has them with the replies of redis-server:
//
//	== title          a scene: begins with new connections, no data, and the default user
//	a SET k v         connection a sends a command, and below it stands the reply, behind a tab
//	a& BLPOP l 0      the same without waiting for the reply
//	a~ CONFIG SET x y a command whose reply doesn't matter
//	a?                the reply that is still to come, or (closed)
//	blocked 1         goes on when so many clients wait
//	clients 2         goes on when so many clients are connected, the scene's own and one more
//	# differs: why    this server replies something else to the next line on purpose
//
// Run with -args -oracle, the test writes the replies.

const scenesFile = "testdata/acl/scenes.txt"

// sceneLine is a line of a scene and the reply below it.
type sceneLine struct {
	text, reply string
	differs     bool
}

func readScenes(t *testing.T) (lines []*sceneLine) {
	t.Helper()
	file, err := os.ReadFile(scenesFile)
	if err != nil {
		t.Fatal(err)
	}
	differs := false
	for line := range strings.SplitSeq(strings.TrimRight(string(file), "\n"), "\n") {
		if reply, ok := strings.CutPrefix(line, "\t"); ok {
			lines[len(lines)-1].reply = reply
			continue
		}
		lines = append(lines, &sceneLine{text: line, differs: differs})
		differs = strings.HasPrefix(line, "# differs: ")
	}
	return lines
}

// stage is a server on which scenes are played.
type stage struct {
	t     *testing.T
	addr  string
	admin *wire.Conn
	conns map[string]*wire.Conn
}

func (s *stage) dial() *wire.Conn {
	s.t.Helper()
	c, err := wire.Dial(s.t.Context(), s.addr, 10*time.Second)
	if err != nil {
		s.t.Fatal(err)
	}
	return c
}

func (s *stage) must(args ...string) wire.Reply {
	s.t.Helper()
	r, err := s.admin.Do(args...)
	if err != nil || r.IsError() {
		s.t.Fatalf("%q: %v %s", args, err, r.Str)
	}
	return r
}

// begin makes the server as if it had just been started.
func (s *stage) begin() {
	s.t.Helper()
	s.end()
	s.await("connected_clients:1")
	for _, name := range s.must("ACL", "USERS").Strings() {
		if name != "default" {
			s.must("ACL", "DELUSER", name)
		}
	}
	s.must("CONFIG", "SET", "slowlog-log-slower-than", "-1")
	s.must("FLUSHALL")
	s.must("SLOWLOG", "RESET")
	s.must("ACL", "LOG", "RESET")
	s.conns = map[string]*wire.Conn{}
}

func (s *stage) end() {
	for _, c := range s.conns {
		c.Close()
	}
}

// await waits until INFO clients has a line.
func (s *stage) await(line string) {
	s.t.Helper()
	poll.True(s.t, 20*time.Second, s.addr+" reports "+line, func() bool {
		return strings.Contains(string(s.must("INFO", "clients").Str), line+"\r\n")
	})
}

// play does what a line says and returns the reply.
func (s *stage) play(line string) string {
	s.t.Helper()
	name, rest, _ := strings.Cut(line, " ")
	switch name {
	case "==":
		s.begin()
		return ""
	case "#", "":
		return ""
	case "blocked":
		s.await("blocked_clients:" + rest)
		return ""
	case "clients":
		s.await("connected_clients:" + rest)
		return ""
	}
	connection := strings.TrimRight(name, "&?~")
	c := s.conns[connection]
	if c == nil {
		c = s.dial()
		s.conns[connection] = c
	}
	args, err := config.Split(rest)
	if err != nil {
		s.t.Fatalf("%s: %v", line, err)
	}
	if len(args) > 0 {
		c.Send(args...)
		if err := c.Flush(); err != nil {
			return "(closed)"
		}
	}
	if strings.HasSuffix(name, "&") {
		return ""
	}
	r, err := c.Receive()
	if timeout := net.Error(nil); errors.As(err, &timeout) && timeout.Timeout() {
		s.t.Fatalf("%s: %s: no reply", s.addr, line)
	}
	if errors.Is(err, io.EOF) || err != nil {
		return "(closed)"
	}
	if strings.HasSuffix(name, "~") {
		return ""
	}
	return sceneReply(args, r)
}

var (
	clientID = regexp.MustCompile(` id :\d+`)
	moment   = regexp.MustCompile(`\d+\.\d+ (\[\d+) [\d.:]+\]`) // of MONITOR
)

// sceneReply writes a reply without what changes from run to run.
func sceneReply(args []string, r wire.Reply) string {
	if len(args) < 2 || r.IsError() {
		return moment.ReplaceAllString(clientID.ReplaceAllString(shape(r, false), " id"), "TIME $1]")
	}
	switch strings.ToUpper(args[0] + " " + args[1]) {
	case "ACL LOG":
		var out []string
		for _, e := range r.Elems {
			out = append(out, logged(e))
		}
		return "[" + strings.Join(out, " | ") + "]"
	case "SLOWLOG GET": // the commands, without the first, which depends on when the log began
		var out []string
		for _, e := range r.Elems {
			out = append(out, strings.Join(e.Elems[3].Strings(), " "))
		}
		return "[" + strings.Join(out, " | ") + "]"
	case "CLIENT LIST":
		return "secret: " + map[bool]string{true: "yes", false: "no"}[strings.Contains(string(r.Str), "secret")]
	}
	return clientID.ReplaceAllString(shape(r, false), " id")
}

// playScenes plays all scenes and calls check with each reply.
func playScenes(t *testing.T, addr string, lines []*sceneLine, check func(scene string, l *sceneLine, reply string)) {
	s := &stage{t: t, addr: addr}
	s.admin = s.dial()
	defer s.admin.Close()
	defer func() { s.end() }()
	scene := ""
	for _, l := range lines {
		if strings.HasPrefix(l.text, "== ") {
			scene = l.text
		}
		check(scene, l, s.play(l.text))
	}
}

// TestScenes compares the scenes with what redis-server replied.
func TestScenes(t *testing.T) {
	lines := readScenes(t)
	if *askOracle {
		playScenes(t, startRedis(t, aclSettings...), lines, func(_ string, l *sceneLine, reply string) { l.reply = reply })
	}
	sut := *addrFlag
	if sut == "" {
		sut = startACL(t)
	}
	playScenes(t, sut, lines, func(scene string, l *sceneLine, reply string) {
		if *askOracle && l.differs {
			l.reply = reply
		}
		if reply != l.reply {
			t.Errorf("%s\n  %s\n  here:  %s\n  Redis: %s", scene, l.text, reply, l.reply)
		}
	})
	if *askOracle {
		writeScenes(t, lines)
	}
}

func writeScenes(t *testing.T, lines []*sceneLine) {
	t.Helper()
	var b strings.Builder
	for _, l := range lines {
		b.WriteString(l.text + "\n")
		if l.reply != "" {
			b.WriteString("\t" + l.reply + "\n")
		}
	}
	if err := os.WriteFile(scenesFile, []byte(b.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}
