package plain

import (
	"regexp"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// captureSteps are commands with patterns for their replies, in which spaces replace the framing.
// With four shards, the keys a, b and c are in different ones.
var captureSteps = [][2]string{
	{"CHANGES CREATE s KEEP 1", "-ERR invalid KEEP 1"},
	{"CHANGES CREATE s VALUES x", `-ERR invalid VALUES "x"`},
	{"CHANGES CREATE s PREFIX", "-ERR syntax error"},
	{"CHANGES CREATE s KEEP 1mb KEEP 2mb", "-ERR syntax error"},
	{"SET taken 1", "OK"},
	{"CHANGES CREATE taken", "-ERR cannot create"},
	{"GETDEL taken", "^1$"},
	{"CHANGES HEAD taken", "-ERR no such capture"},
	{"CHANGES CREATE {c}s PREFIX a PREFIX b VALUES 1kb", "OK"},
	{"CONFIG SET maxmemory 100mb", "OK"},
	{"CHANGES CREATE second KEEP 1mb", "-ERR .* half of maxmemory"},
	{"CHANGES CREATE {c}s PREFIX b PREFIX a VALUES 1024", "OK"},
	{"CHANGES CREATE {c}s", "-ERR capture .* another definition"},
	{"XGROUP CREATE {c}s g $", "OK"},
	{"MSET a 1 b 2 c 3", "OK"},
	{"RENAME a b", "OK"},
	{"CHANGES HEAD {c}s", `^\d+-5$`},
	{"XREADGROUP GROUP g me STREAMS {c}s >", "put key a .* left 1 form raw value 1 .* left 0 form raw value 2 " +
		".*put key b event rename_to .*value 1 .*del key a event rename_from .*left 0"},
	{"CHANGES LIST", "^name {c}s db :0 prefixes a b values :1024 keep :67108864 state active length :5 .* resets :1$"},
	{"DEL {c}s", "-ERR .* is the stream of a capture"},
	{"RENAME b {c}s", "-ERR .* is the stream of a capture"},
	{"SWAPDB 0 1", "-ERR SWAPDB is not allowed"},
	{"XTRIM {c}s MAXLEN 0", ":5"},
	{"XREAD STREAMS {c}s {a}none 0 0", `-5 op reset key event trimmed`},
	{"XREAD BLOCK 0 STREAMS {c}s {a}none 99999999999999-1 0", `-5 op reset key event unknown-id`},
	{"FLUSHALL", "OK"},
	{"CHANGES HEAD {c}s", `^\d+-\d$`},
	{"XREADGROUP GROUP g me STREAMS {c}s >", "-6 op reset key event flush"},

	{"ACL SETUSER some on nopass +@all ~{*}* %R~a* %W~b*", "OK"},
	{"AUTH some x", "OK"},
	{"XREAD STREAMS {c}s 0", "^-NOPERM .* capture"},
	{"XREAD BLOCK 0 STREAMS {c}s {a}none $ $", "^-NOPERM .* capture"},
	{"XAUTOCLAIM {c}s g me 0 0", "^-NOPERM .* capture"},
	{"XINFO STREAM {c}s", "^-NOPERM .* capture"},
	{"DUMP {c}s", "^-NOPERM .* capture"},
	{"COPY {c}s {a}copy", "^-NOPERM .* capture"},
	{"EVAL return(redis.call('XRANGE','{c}s','-','+')) 1 {a}none", "NOPERM .* capture"},
	{"ACL LOG 1", "reason key .* object {c}s"},
	{"ACL DRYRUN some XREAD STREAMS {a}none {c}s 0 0", "no permissions .* capture '{c}s'"},
	{"ACL DRYRUN some XLEN {c}s", "OK"},
	{"ACL SETUSER some %R~b*", "OK"},
	{"ACL DRYRUN some XREAD STREAMS {c}s 0", "OK"},
	{"XREAD STREAMS {c}s {a}none 0 0", "event flush"},

	{"CHANGES DROP {c}s", ":1"},
	{"CHANGES DROP {c}s", ":0"},
	{"DBSIZE", ":0"},
	{"SWAPDB 0 1", "OK"},
}

var framing = regexp.MustCompile(`(?m)^[*$]\d+\r$`)

// TestCapturedSessions covers what sessions add to captures: CHANGES, routing and permissions.
func TestCapturedSessions(t *testing.T) {
	onPlainTopologies(t, func(t *testing.T, c *harness.Cluster, node, _ int) {
		conn := e2e.DialNode(t, c, node)
		for _, step := range captureSteps {
			conn.Send(strings.Fields(step[0])...)
			e2e.Must(t, conn.Flush())
			reply, err := conn.Receive()
			e2e.Must(t, err)
			got := strings.Join(strings.Fields(string(framing.ReplaceAll(reply.Raw, nil))), " ")
			if !regexp.MustCompile(step[1]).MatchString(got) {
				t.Errorf("%s: got %q, want %q", step[0], got, step[1])
			}
		}
	})
}
