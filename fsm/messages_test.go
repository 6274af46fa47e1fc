package fsm

import (
	"fmt"
	"slices"
	"testing"

	"github.com/quorate/quorate/rules"
)

// positions records the log index of each published message, followed by its payload.
type positions struct {
	silence
	seen []string
}

func (p *positions) Publish(from Source, _ bool, _, payload []byte) {
	p.seen = append(p.seen, fmt.Sprint(from.Index, " ", string(payload)))
}

// TestTransactionLogsMessages checks that every replica reports a transaction's message at the entry's
// position, so that the next primary can send it. An entry of a lower level must not contain it.
func TestTransactionLogsMessages(t *testing.T) {
	const payload = "two\r\nlines"
	for level, want := range map[rules.Level][2][]string{
		rules.LoggedMessages - 1: {{"0 " + payload}, nil},
		rules.LoggedMessages:     {{"1 " + payload}, {"1 " + payload}},
	} {
		p := newPair(t, Options{})
		var leader, follower positions
		p.level, p.leader.messages, p.follower.messages = level, &leader, &follower
		write := Op{Cmd: CommandOf("INCR"), Args: [][]byte{[]byte("INCR"), []byte("n")}, Slot: -1}
		p.apply(0, Op{Tx: []Op{PublishStep(false, []byte("channel"), []byte(payload)), write}, Slot: -1})
		if !slices.Equal(leader.seen, want[0]) || !slices.Equal(follower.seen, want[1]) {
			t.Errorf("at level %d, the primary reports %q, and a follower %q", level, leader.seen, follower.seen)
		}
	}
}
