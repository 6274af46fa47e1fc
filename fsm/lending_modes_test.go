package fsm

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
)

// TestWrongPredictionCostsRetry transfers a key in each mode to a script that has not declared it. The
// operation is forwarded, and runs on two replicas.
func TestWrongPredictionCostsRetry(t *testing.T) {
	const get, set = "return redis.call('get', ARGV[1])", "return redis.call('set', ARGV[1], 'new')"
	for _, c := range []struct {
		command, script string
		lock            NeededKey
		want            string // Empty if the script must request the key.
	}{
		{"EVAL", set, NeededKey{Writes: true}, "+OK\r\n"},
		{"EVAL", set, NeededKey{}, ""},
		{"EVAL", get, NeededKey{}, "$5\r\nhello\r\n"},
		{"EVAL", get, NeededKey{Writes: true, NoValue: true}, ""},
		{"EVAL_RO", get, NeededKey{NoValue: true}, ""},
	} {
		groups := lendingGroups(t, Options{})
		participant, home := groups[0], groups[2]
		key, tx := participant.key("k"), Across{ID: strings.Repeat("0f", 16), Node: "n", Home: home.id}
		participant.run(lendingNow, step(t, 0, "SET", key, "hello"))
		c.lock.Key = []byte(key)
		loan := participant.lend(lendingNow, tx, c.lock)
		SetModes(loan.Keys, []NeededKey{c.lock})
		op := step(t, 0, c.command, c.script, "1", home.key("h"), key)
		op.Borrowed = &Borrowed{Tx: tx, Loans: []Loan{loan}}
		u, err := ParseForward(AppendForward(nil, &Unit{Ops: []Op{op}, Reply: &resp.Writer{Proto: 2}}, nil), 16, nil, &Notification{})
		if err != nil {
			t.Fatal(err)
		}
		reply := home.run(lendingNow, u.Ops...)
		_, changed := home.lead.KeyLoans.Owed(tx.ID, participant.id)
		if requested := u.Ops[0].Result.Status == NeedsKeys && len(changed) == 0; c.want == "" && !requested || c.want != "" && reply != c.want {
			t.Errorf("%+v: reply %q, and %d keys have changed", c, reply, len(changed))
		}
	}
}

// TestStandInIsNotRead is the same for a cross-shard read.
func TestStandInIsNotRead(t *testing.T) {
	p := newPair(t, Options{})
	p.doWords("MSET a 1 b hello")
	for _, absent := range []bool{false, true} {
		keys := []NeededKey{{Key: []byte("a")}, {Key: []byte("b"), NoValue: absent}}
		values := []HeldKey{p.leader.dumpForTx(&keys[0], Offer{}), p.leader.dumpForTx(&keys[1], Offer{})}
		SetModes(values, keys)
		u := &Unit{Ops: []Op{step(t, 0, "EVAL_RO", "return redis.call('get', 'b')", "1", "a")}, Reply: &resp.Writer{Proto: 2}}
		if _, ok, err := NewScratchPool(Options{Databases: 1}).Read(u, values, rules.Newest, p.now, 1); ok == absent || err != nil {
			t.Errorf("absent=%v: %q, %v, %v", absent, u.Reply.Buf, ok, err)
		}
	}
}

// TestShardAnswersDeclaredKeys checks that a script in a cross-shard read runs at its large value, but
// does not read a key whose changes nobody would notice.
func TestShardAnswersDeclaredKeys(t *testing.T) {
	p := shardOf(t)
	for key, want := range map[string]bool{"b": true, "{b}other": false, "a": false} {
		tx := Op{Tx: []Op{step(t, 0, "EVAL_RO", "return redis.call('hlen', ARGV[1])", "1", "b", key)}}
		_, asked := tx.AnswerableBy(func(int, []byte) int { return 1 })
		if replies, ok := p.leader.KeyLoans.Answer(tx.Tx, 2, p.now, 1); !asked || ok != want {
			t.Errorf("%s: asked %v, answered %v with %q", key, asked, ok, replies)
		}
	}
}
