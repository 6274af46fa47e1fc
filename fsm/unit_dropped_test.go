package fsm

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/resp"
)

// TestRepliesThatDoNotFit checks each way in which a batch gets replies from another buffer.
func TestRepliesThatDoNotFit(t *testing.T) {
	const earlier = "+earlier\r\n"
	long, failure := "$5000000\r\n"+strings.Repeat("v", 5_000_000)+"\r\n", "-ERR "+strings.Repeat("e", 300)+"\r\n"
	given := []string{":1\r\n", long, failure, long, "*-1\r\n"}
	want := []string{":1\r\n", "-" + errNoReplyToWrite + "\r\n", failure, "-" + errNoReply + "\r\n", "*-1\r\n"}
	for name, answer := range map[string]func(u, part *Unit){
		"joined": func(u, part *Unit) { u.Join([]*Unit{part}) },
		"forwarded": func(u, part *Unit) {
			if !u.TakeResults(part.AppendResults(nil), part.Reply.Buf) || !u.TakeReplies(part.Reply.Buf) {
				t.Error("the answer is malformed")
			}
			u.Reply.Errors += part.Reply.Errors
		},
		"over the budget": func(u, part *Unit) {
			u.Reply.Room = nil
			u.Join([]*Unit{part})
			u.DropLongReplies(len(earlier))
		},
	} {
		u := &Unit{Reply: &resp.Writer{Proto: 2, Buf: []byte(earlier), Room: func(int64) bool { return false }}}
		for _, command := range []string{"INCR", "GETEX", "INCR", "GET", "LPOP"} {
			u.Ops = append(u.Ops, Op{Cmd: CommandOf(command)})
		}
		part := u.Split([]int{0, 1, 2, 3, 4})
		for i, reply := range given {
			part.BeginReply(i)
			part.Reply.Relay([]byte(reply))
		}
		answer(u, part)
		got := repliesOf(u, len(earlier))
		if !slices.EqualFunc(got, want, func(a []byte, b string) bool { return string(a) == b }) ||
			!bytes.HasPrefix(u.Reply.Buf, []byte(earlier)) || u.Reply.Full || u.Reply.Errors != 3 {
			t.Errorf("%s: the replies are %.80q, with %d errors", name, got, u.Reply.Errors)
		}
	}
}
