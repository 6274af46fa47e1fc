package sweep

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/machines"
	"github.com/quorate/quorate/test/seeds"
	"github.com/quorate/quorate/test/wire"
)

var duration = flag.Duration("duration", 0, "run thorough rounds, with new seeds, for this long")

// TestMain moves the tests into a network namespace of their own, if the system allows it.
func TestMain(m *testing.M) {
	err := machines.Private(func() ([]string, error) {
		binary, err := harness.Binary()
		return []string{"QUORATE_BIN=" + binary}, err
	})
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// TestSweep sweeps all roles. They run concurrently, because each often waits for a server.
func TestSweep(t *testing.T) {
	seed, began := seeds.New(t), time.Now()
	for round := 1; ; round++ {
		var wg sync.WaitGroup
		for _, name := range slices.Sorted(maps.Keys(roles)) {
			wg.Go(func() {
				t.Run(name, func(t *testing.T) { newSweeper(t, roles[name](t), seed, name).run() })
			})
		}
		wg.Wait()
		if *duration > 0 {
			fmt.Printf("round %d with QUORATE_SEED=%d ended after %v of %v\n", round, seed,
				time.Since(began).Round(time.Second), *duration)
		}
		if t.Failed() || time.Since(began) >= *duration {
			return
		}
		seed = rand.Uint64() | 1
	}
}

// sweeper sends the requests of one round to one deployment.
type sweeper struct {
	t *testing.T
	deployment
	g        *generator
	commands []command
	recent   []string // the last conversations, for the report of a failure
	sent     int
	accepted map[string]bool // commands that got a reply other than an error

	reconfiguring bool           // the last phase has begun
	pending       sync.WaitGroup // conversations that have not ended
}

func newSweeper(t *testing.T, d deployment, seed uint64, role string) *sweeper {
	var docs wire.Reply
	eventually(t, "the command table", func() (err error) { // a node that has just joined closes connections
		docs, err = ask(d.target, "COMMAND", "DOCS")
		return err
	})
	s := &sweeper{t: t, deployment: d, commands: parseDocs(docs), accepted: map[string]bool{}}
	var state [32]byte
	copy(state[:], fmt.Sprintf("%x%s", seed, role))
	s.g = &generator{Rand: rand.New(rand.NewChaCha8(state)), addrs: d.Addrs(), tag: d.tag,
		path: filepath.Join(t.TempDir(), "file"), brief: *duration == 0}
	for _, c := range s.commands {
		if dataCommands[c.name] {
			s.g.data = append(s.g.data, c)
		}
	}
	s.checkWrites()
	s.resetData()
	s.talk(s.writer, []string{"FUNCTION", "LOAD", library})
	for _, request := range [][]string{{"DUMP", s.tag + "hash"}, {"DUMP", s.tag + "stream"}, {"FUNCTION", "DUMP"}} {
		r, _ := ask(d.writer, request...) // an error's text is a wrong payload, which serves too
		s.g.payloads = append(s.g.payloads, string(r.Str))
	}
	for _, addr := range d.Addrs() {
		id := strings.Repeat("0", 40)
		r, _ := ask(addr, "INFO", "quorate")
		if m := regexp.MustCompile(`node_id:(\w+)`).FindSubmatch(r.Str); m != nil {
			id = string(m[1])
		}
		s.g.nodes = append(s.g.nodes, id)
	}
	t.Cleanup(func() {
		if s.pending.Wait(); t.Failed() {
			t.Logf("QUORATE_SEED=%d; the last requests:\n%s", seed, strings.Join(s.recent, "\n"))
		}
	})
	return s
}

// run sweeps all commands in a random order, those that reconfigure the server last.
func (s *sweeper) run() {
	began := time.Now()
	s.g.Shuffle(len(s.commands), func(i, j int) { s.commands[i], s.commands[j] = s.commands[j], s.commands[i] })
	for _, s.reconfiguring = range []bool{false, true} {
		for _, c := range s.commands {
			if reconfigures.MatchString(c.name) == s.reconfiguring {
				s.sweep(c)
			}
		}
		if s.pending.Wait(); !s.reconfiguring {
			s.sweepCoordination()
			s.sweepSettings()
			s.checkWrites()
		}
		s.checkNodes()
	}
	s.t.Logf("%d commands, %d of them accepted at least once; %d connections in %v", len(s.commands),
		len(s.accepted), s.sent, time.Since(began).Round(time.Millisecond))
}

// contexts are the requests that come before and after the swept one on its connection.
var contexts = []struct{ before, after string }{
	{"", ""},
	{"MULTI", "EXEC"},
	{"HELLO 3", ""},
	{"HELLO 3;CLIENT TRACKING ON;SUBSCRIBE a", ""},
	{"READONLY", ""},
	{"SELECT 1;WATCH {key};MULTI;GET {key}", "SET {key} 1;EXEC"},
	{"CLIENT REPLY SKIP", "PING"},
}

// sweep sends all requests for one command to the ordinary fixtures.
func (s *sweeper) sweep(c command) {
	if dataCommands[c.name] || c.name == "migrate" {
		s.resetData()
	}
	if strings.HasPrefix(c.name, "ft.") {
		s.resetData()
		s.talk(s.writer, strings.Fields("FT.CREATE idx SCHEMA a NUMERIC b TAG"))
		defer s.talk(s.writer, []string{"FT.DROPINDEX", "idx"}) // An index would prevent SWAPDB.
	}
	for prefix, lines := range moduleFixtures {
		if strings.HasPrefix(c.name, prefix) {
			s.talk(s.writer, s.expand(strings.ReplaceAll("DEL $k;"+lines, "$k", s.tag+"module"))...)
		}
	}
	if s.send(c); c.name == "changes|create" {
		s.dropCaptures()
	}
}

// send sends all requests for one command. Each has its own connection, so that none depends on
// the state that another leaves behind. The first is sent alone and the second inside MULTI.
func (s *sweeper) send(c command) {
	for i, request := range s.g.requests(c) {
		in := contexts[0]
		switch {
		case i < 2:
			in = contexts[i]
		case s.g.IntN(2) == 0:
			in = pick(s.g, contexts)
		case dataCommands[c.name] && s.g.IntN(3) == 0:
			request = append([]string{"EVAL", "return redis.pcall(unpack(ARGV))", "1", s.g.key()}, request...)
		}
		replies := s.talk(s.target, slices.Concat(s.expand(in.before), [][]string{request}, s.expand(in.after))...)
		if in.before == "" && request[0] == c.words()[0] && len(replies) > 0 && replies[0] != '-' {
			s.accepted[c.name] = true
		}
		if after := undo[c.name]; after != nil {
			s.talk(s.target, after)
		}
	}
	if !dataCommands[c.name] {
		s.checkPanics(s.target)
	}
}

func (s *sweeper) expand(lines string) (requests [][]string) {
	for line := range strings.SplitSeq(lines, ";") {
		if line != "" {
			requests = append(requests, s.g.expand(line))
		}
	}
	return requests
}

// sweepSettings sets each setting, writes a key, and restores the setting.
func (s *sweeper) sweepSettings() {
	r, _ := ask(s.target, "CONFIG", "GET", "*") // a Sentinel has no CONFIG
	settings := fields(r)
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		current := string(settings[name].Str)
		for _, value := range s.g.settingValues(name, current) {
			s.talk(s.target, []string{"CONFIG", "SET", name, value}, []string{"SET", s.tag + "string", "1"},
				[]string{"CONFIG", "SET", name, current})
		}
	}
}

// resetData replaces the keys and the script that valid requests refer to.
func (s *sweeper) resetData() {
	requests := [][]string{{"DEL"}, {"SCRIPT", "LOAD", script}}
	for _, name := range keyNames {
		requests[0] = append(requests[0], s.tag+name)
	}
	for _, fixture := range fixtures {
		request := slices.Clone(fixture)
		key := slices.IndexFunc(request, func(w string) bool { return slices.Contains(keyNames, w) })
		request[key] = s.tag + request[key]
		requests = append(requests, request)
	}
	s.talk(s.writer, requests...)
}

const (
	// blockedAfter is how long a request may run before the test takes it for one that blocks by
	// design, such as BLPOP or SYNC. The test then closes its half of the connection, which ends these.
	blockedAfter = 100 * time.Millisecond
	// overlapAfter is how long the sweep waits for a request that reconfigures the server before it
	// sends the next. Some of these fail only after a timeout of several seconds.
	overlapAfter = 500 * time.Millisecond
	// reconfigureLimit is the time after which such a request counts as a hang. CLUSTER FORGET may
	// rightly wait for two minutes. A brief round stops waiting after briefLimit, without an error.
	reconfigureLimit = 3 * time.Minute
	briefLimit       = 3 * time.Second
)

// talk sends requests on a new connection and returns the start of the replies. It fails the test
// if the server does not close the connection in time, or if a node has exited.
func (s *sweeper) talk(addr string, requests ...[]string) (replies []byte) {
	s.sent++
	what := fmt.Sprintf("%s: %.60q", addr, requests)
	s.recent = append(s.recent[max(0, len(s.recent)-7):], what)
	done := make(chan []byte, 1)
	limit, abandon := patience, s.reconfiguring && s.g.brief
	if abandon {
		limit = briefLimit
	} else if s.reconfiguring {
		limit = reconfigureLimit
	}
	s.pending.Go(func() { // ends within the limit
		replies, err := exchange(addr, requests, limit)
		if err != nil && !(abandon && errors.Is(err, errNoReply)) {
			s.t.Errorf("%s: %v", what, err)
			if i := slices.Index(s.Addrs(), addr); i >= 0 && errors.Is(err, errNoReply) {
				s.t.Log(s.Node(i).Stacks())
			}
		}
		done <- replies
	})
	var overlap <-chan time.Time
	if s.reconfiguring {
		overlap = time.After(overlapAfter)
	}
	select {
	case replies = <-done:
	case <-overlap:
	}
	if s.checkRunning(); s.t.Failed() {
		s.t.FailNow()
	}
	return replies
}

var errNoReply = errors.New("no reply")

// exchange sends requests and reads until the server closes the connection. A malformed frame makes
// it do so in every role; a Sentinel has no QUIT.
func exchange(addr string, requests [][]string, limit time.Duration) ([]byte, error) {
	conn, err := net.DialTimeout("tcp", addr, patience)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	var out []byte
	for _, request := range requests {
		out = wire.AppendCommand(out, request...)
	}
	halfClose := time.AfterFunc(blockedAfter, func() { conn.(*net.TCPConn).CloseWrite() })
	defer halfClose.Stop()
	conn.SetDeadline(time.Now().Add(limit))
	var replies bytes.Buffer
	if _, err = conn.Write(append(out, "*end\r\n"...)); err == nil {
		// Some valid requests, such as SRANDMEMBER with a large negative count, get huge replies.
		_, err = io.CopyN(&replies, conn, 4<<20)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return nil, fmt.Errorf("%w within %v", errNoReply, limit)
	}
	return replies.Bytes(), nil // some commands close the connection, so other errors are expected
}

func (s *sweeper) checkRunning() {
	for i := range s.Len() {
		if err := s.Node(i).Crashed(); err != nil {
			s.t.Fatal(err)
		}
	}
}

var somePanics = regexp.MustCompile(`quorate_panics:[1-9]\d*`)

// checkPanics checks a server's panic counter. The harness also reads all logs at the end.
func (s *sweeper) checkPanics(addr string) {
	r, err := ask(addr, "INFO", "stats")
	if s.checkRunning(); errors.Is(err, os.ErrDeadlineExceeded) || somePanics.Match(r.Str) {
		s.t.Fatalf("%s: %s %v", addr, somePanics.Find(r.Str), err)
	}
}

// checkNodes checks that every node answers, also a command that needs a shard, and has not panicked.
func (s *sweeper) checkNodes() {
	for _, addr := range s.Addrs() {
		eventually(s.t, "a reply from "+addr, func() error {
			s.checkRunning()
			return errors.Join(answers(addr, "PING"), answers(addr, "GET", s.tag+"probe"))
		})
		s.checkPanics(addr)
	}
}

// checkWrites checks that the deployment accepts a write, and that the target can read it. In
// cluster mode it looks for a slot that the target serves now.
func (s *sweeper) checkWrites() {
	value := fmt.Sprint("after ", s.sent)
	eventually(s.t, "a write and a read", func() error {
		s.checkRunning()
		r, err := ask(s.writer, "SET", s.tag+"probe", value)
		if bytes.HasPrefix(r.Str, []byte("MOVED ")) {
			s.tag = fmt.Sprintf("{%d}", rand.Int())
			s.g.tag = s.tag
		}
		if err != nil || len(s.g.data) == 0 {
			return err
		}
		if r, err = ask(s.target, "GET", s.tag+"probe"); err == nil && string(r.Str) != value {
			err = fmt.Errorf("read %q, want %q", r.Raw, value)
		}
		return err
	})
}
