package cli

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/respclient"
	"github.com/quorate/quorate/test/oracle"
)

// commands are what the test sends, a line each: every kind of reply, and texts that are printed as they are.
const commands = `set a "x y\n\x01\"\\\t\xc3"
get a
get nokey
hset h f1 v1 f2 v2
hgetall h
rpush l 1 2 3 4 5 6 7 8 9 10 11
lrange l 0 -1
lrange nolist 0 -1
eval "return {1,{2,{'a',{}},false},redis.error_reply('ERR boo')}" 0
foo
get
xadd s 1-1 a b
xrange s - +
cluster info
lolwut version 1
select 3
get a
"open
2 incr n
0 incr n
multi
get n
exec
hello 3
debug protocol double
debug protocol true
debug protocol verbatim
debug protocol set
debug protocol map
debug protocol null
hgetall l
hgetall h
config get save
smembers none
shutdown abort now
exit
get a
`

// connectionID is in the reply to HELLO.
var connectionID = regexp.MustCompile(`(\bid\W+(?:\(integer\) )?)\d+`)

// TestAsRedisCLI compares the output with that of redis-cli, in each format, for commands of standard input and for one of the arguments.
func TestAsRedisCLI(t *testing.T) {
	theirs, err := exec.LookPath("redis-cli")
	if err != nil {
		t.Skip("redis-cli is not installed")
	}
	socket := oracle.Start(t, nil, "--enable-debug-command", "yes")
	oracle.Dial(t, socket)
	for _, f := range []struct {
		option string
		format Format
	}{{"--raw", Raw}, {"--no-raw", Typed}, {"--csv", CSV}} {
		o := Options{Socket: socket, Format: f.format, Repeat: 1, BetweenElements: "\n", BetweenReplies: "\n"}
		compare := func(input string, args ...string) {
			t.Helper()
			var want, got, said bytes.Buffer
			flush := exec.Command(theirs, "-s", socket, "flushall")
			cmd := exec.Command(theirs, append([]string{"-s", socket, f.option}, args...)...)
			cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(input), &want, &want
			if err := errors.Join(flush.Run(), cmd.Run(), exec.Command(theirs, "-s", socket, "flushall").Run()); err != nil {
				t.Fatal(err)
			}
			err := error(nil)
			if len(args) > 0 {
				err = Run(context.Background(), o, args, &got, &said)
			} else {
				err = Lines(context.Background(), o, Reader(strings.NewReader(input)), &got, &said)
			}
			text := func(b *bytes.Buffer) string { return connectionID.ReplaceAllString(b.String(), "$1") }
			if err != nil || said.Len() > 0 || text(&got) != text(&want) {
				t.Errorf("%s %s: %v %s\n%q\nredis-cli:\n%q", f.option, args, err, &said, &got, &want)
			}
		}
		compare(commands)
		for _, pattern := range []string{"", "k1*"} {
			for i := range 30 {
				if err := Run(context.Background(), o, []string{"set", fmt.Sprintf("k%d\n", i), "v"}, io.Discard, io.Discard); err != nil {
					t.Fatal(err)
				}
			}
			want, err := exec.Command(theirs, "-s", socket, f.option, "--scan", "--pattern", cmp.Or(pattern, "*")).Output()
			var got bytes.Buffer
			if err := errors.Join(err, Scan(context.Background(), o, pattern, &got, io.Discard)); err != nil || len(want) == 0 || sortedLines(got.String()) != sortedLines(string(want)) {
				t.Errorf("%s --scan %s: %v\n%q\nredis-cli:\n%q", f.option, pattern, err, &got, want)
			}
		}
		compare("", "get", "none")
		compare("", "incr", "n", "m")
	}
}

// sortedLines puts lines in order: Redis moves keys within its table between two runs of SCAN.
func sortedLines(text string) string {
	lines := strings.Split(text, "\n")
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// TestRedirect: -c goes to the server that a reply names.
func TestRedirect(t *testing.T) {
	type target struct {
		host   string
		port   int
		asking bool
	}
	stays := target{"10.77.0.1", 1, false}
	for text, want := range map[string]target{
		"MOVED 3999 10.77.0.2:6381": {"10.77.0.2", 6381, false}, "ASK 1 fd00::1:7": {"fd00::1", 7, true}, "MOVED 1 :9": {"10.77.0.1", 9, false},
		"MOVED 1 host": stays, "ERR MOVED 1 a:2": stays, "MOVED 1 a:2 b": stays,
	} {
		s := &session{Options: Options{Host: stays.host, Port: stays.port}}
		moved := s.redirect(reply{Kind: respclient.Error, Text: []byte(text)})
		if got := (target{s.Host, s.Port, s.asking}); got != want || moved != (want != stays) || moved != s.moved {
			t.Errorf("%s: %+v %t, want %+v", text, got, moved, want)
		}
	}
}
