package compat

import (
	"flag"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/oracle"
	"github.com/quorate/quorate/test/wire"
)

// The matrix of permissions: every command with rules that allow it and with rules that
// lack one thing it needs, called directly, in a transaction and by a script. What a cell
// gives is the replies, the entry of ACL LOG, and whether data changed. It is compared
// with what redis-server 7.0.15 gave, which testdata/acl/matrix.txt has:
//
//	go test ./test/compat -run TestPermissions -args -oracle
//
// asks redis-server again and writes the file.

var askOracle = flag.Bool("oracle", false, "write what redis-server replies into testdata/acl")

// onPurpose says why a cell gives something else than in Redis, or "". Such cells are compared
// with what this server gave when the file was written.
func onPurpose(call, cell, text string) string {
	stores := strings.Count(call, " STORE")
	switch {
	case strings.HasPrefix(cell, "script ") && (strings.Contains(text, "not allowed from script") || strings.Contains(text, "Unknown Redis command called")):
		return "commands about the server or the connection aren't allowed in scripts"
	case strings.HasPrefix(call, "GEORADIUS") && stores > 1:
		return "the key that counts is the one that is written: the last STORE's"
	case call == "CLUSTER HELP":
		return "it helps in plain mode, too"
	case call == "WAIT 0 0" && strings.HasSuffix(cell, "@blocking"):
		return "WAIT is in the category blocking, as since Redis 7.2"
	}
	return ""
}

// aclSettings have servers look at permissions where they would refuse a command to everybody.
var aclSettings = []string{"--enable-debug-command", "yes", "--enable-module-command", "yes"}

// startACL starts this server. It needn't sync: nothing here outlives it.
func startACL(t *testing.T) string {
	t.Helper()
	args := append([]string{"--save", "", "--appendfsync", "no"}, aclSettings...)
	return harness.New(t, harness.Options{Kind: harness.Quorate{}, Nodes: 1, Args: append(args[:len(args):len(args)], "--quorate-redis-version", "7.0.15")}).Addr(0)
}

// aclServer is a server whose permissions are tried, by one connection: after RESET it is
// the default user's, who may do everything.
type aclServer struct {
	t    *testing.T
	conn *wire.Conn
	data [][]string // makes what the examples work on
}

func newACLServer(t *testing.T, addr string, data [][]string) *aclServer {
	t.Helper()
	c, err := wire.Dial(t.Context(), addr, 30*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	s := &aclServer{t: t, conn: c, data: append([][]string{{"FLUSHALL"}, {"FUNCTION", "FLUSH"}, {"ACL", "SETUSER", "other", "reset"}}, data...)}
	for _, command := range s.data {
		if r, err := c.Do(command...); err != nil || r.IsError() {
			t.Fatalf("%q: %v %s", command, err, r.Str)
		}
	}
	return s
}

// cell is one call in one context by a user with certain rules.
type cell struct {
	*permission
	context string
}

func (c cell) String() string { return c.context + " " + c.rules }

// commands returns what a cell sends: what comes first makes the user and the data, then
// come the commands whose replies count, then questions about what has happened.
func (s *aclServer) commands(e *example, c cell, renew bool) (before, counted, after [][]string) {
	before = [][]string{{"RESET"}}
	if renew {
		before = append(before, s.data...)
	}
	rules := c.rules
	switch c.context {
	case "direct":
		counted = [][]string{e.args}
	case "multi":
		rules += " +multi +exec"
		counted = [][]string{{"MULTI"}, e.args, {"EXEC"}}
	case "script":
		rules += " +eval"
		counted = [][]string{append([]string{"EVAL", "return redis.pcall(unpack(ARGV))", "0"}, e.args...)}
	}
	before = append(before, append([]string{"ACL", "SETUSER", "u", "reset", "on", "nopass"}, strings.Fields(rules)...),
		[]string{"ACL", "LOG", "RESET"}, []string{"INFO", "persistence"}, []string{"AUTH", "u", "x"})
	return before, counted, [][]string{{"RESET"}, {"INFO", "persistence"}, {"ACL", "LOG"}}
}

// try runs the cells of an example in one piece and returns what each gave.
func (s *aclServer) try(e *example, cells []cell) (out []outcome) {
	s.t.Helper()
	var parts [][3][][]string
	renew := true
	for _, c := range cells {
		before, counted, after := s.commands(e, c, renew)
		parts = append(parts, [3][][]string{before, counted, after})
		for _, part := range [][][]string{before, counted, after} {
			for _, command := range part {
				s.conn.Send(command...)
			}
		}
		renew = !c.denies && (e.spec.Flags&(command.Write|command.MayReplicate) != 0 || e.spec.Group == "scripting")
	}
	sent := make(chan error, 1)
	go func() { sent <- s.conn.Flush() }() // ends with the connection
	for i, c := range cells {
		var replies [3][]wire.Reply
		for n, part := range parts[i] {
			for _, command := range part {
				r, err := s.conn.Receive()
				if err != nil || n != 1 && r.IsError() {
					s.t.Fatalf("%s: %s: %q: %v %s", e, c, command, err, r.Str)
				}
				replies[n] = append(replies[n], r)
			}
		}
		var texts []string
		if c.context == "multi" {
			replies[1] = replies[1][1:]
		}
		for _, r := range replies[1] {
			texts = append(texts, shape(r, e.form && !r.IsError()))
		}
		text := strings.Join(texts, " ; ")
		for _, entry := range replies[2][2].Elems {
			text += " | " + logged(entry)
		}
		if changesOf(replies[0][len(replies[0])-2]) != changesOf(replies[2][1]) {
			text += " | changed"
		}
		out = append(out, outcome{c.String(), text})
	}
	if err := <-sent; err != nil {
		s.t.Fatal(err)
	}
	return out
}

// changesOf returns rdb_changes_since_last_save.
func changesOf(info wire.Reply) string {
	_, rest, _ := strings.Cut(string(info.Str), "rdb_changes_since_last_save:")
	n, _, _ := strings.Cut(rest, "\r\n")
	return n
}

const shownReply = 160

// shape writes a reply, or only what kind it is. Of a long one it shows the beginning and a
// checksum.
func shape(r wire.Reply, formOnly bool) string {
	if formOnly {
		if r.IsAggregate() && len(r.Elems) == 1 { // of a transaction
			return "*1 " + shape(r.Elems[0], true)
		}
		return string(r.Kind)
	}
	// The replies were recorded from a server without modules.
	raw := strings.NewReplacer(oracle.ModuleList(false), "*0\r\n", oracle.ModuleList(true), "*0\r\n").Replace(string(r.Raw))
	return shorten(strings.TrimSuffix(strings.ReplaceAll(escaped(raw), `\r\n`, " "), ` "`) + `"`)
}

// logged writes an entry of ACL LOG, but for times and addresses.
func logged(entry wire.Reply) string {
	var out []string
	words := entry.Strings()
	for i := 0; i+1 < len(words); i += 2 {
		switch words[i] {
		case "age-seconds", "entry-id", "timestamp-created", "timestamp-last-updated":
		case "client-info":
			for field := range strings.FieldsSeq(words[i+1]) {
				name, _, _ := strings.Cut(field, "=")
				if slices.Contains([]string{"multi", "cmd"}, name) {
					out = append(out, field)
				}
			}
		default:
			out = append(out, words[i+1])
		}
	}
	return shorten(strings.Join(out, " "))
}

// matrix tries all examples on a server. The cells of an example are listed by what they
// gave, so that the file stays short.
func matrix(t *testing.T, s *aclServer, examples []example) (results map[string][]outcome, cells int) {
	results = map[string][]outcome{}
	for i := range examples {
		e := &examples[i]
		var list []cell
		for _, p := range permissions(e) {
			if e.never && (!p.denies || e.spec.Flags.Has(command.NoAuth)) { // nobody is refused QUIT
				continue
			}
			list = append(list, cell{&p, "direct"})
			if !p.plain {
				list = append(list, cell{&p, "multi"}, cell{&p, "script"})
			}
		}
		results[e.String()] = s.try(e, list)
		cells += len(list)
	}
	return results, cells
}

// outcome is what a cell gave.
type outcome struct{ cell, text string }

const matrixFile = "testdata/acl/matrix.txt"

// TestPermissions compares the matrix with redis-server's.
func TestPermissions(t *testing.T) {
	examples, data := readExamples(t)
	sut := *addrFlag
	if sut == "" {
		sut = startACL(t)
	}
	ours, cells := matrix(t, newACLServer(t, sut, data), examples)
	if *askOracle {
		old := slices.DeleteFunc(slices.Clone(examples), func(e example) bool { return e.newer })
		theirs, _ := matrix(t, newACLServer(t, startRedis(t, aclSettings...), data), old)
		writeMatrix(t, examples, ours, theirs)
	}
	recorded := readMatrix(t)
	different := 0
	for i := range examples {
		name := examples[i].String()
		for _, o := range ours[name] {
			if want := recorded[name][o.cell]; want != o.text {
				if different++; different <= 20 { // a few show what is wrong
					t.Errorf("%s\n  %s\n  here:  %s\n  Redis: %s", name, o.cell, o.text, want)
				}
			}
		}
	}
	t.Logf("%d cells of %d calls compared, %d differ", cells, len(examples), different)
}
