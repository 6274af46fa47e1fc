package lending

import (
	"testing"

	"github.com/quorate/quorate/fsm"
)

// TestScriptsLockForWriting checks the lock on b, which the operations name only for reading. A
// script can write it without declaring it, so its shard must not serve it meanwhile.
func TestScriptsLockForWriting(t *testing.T) {
	const script = "return redis.call('SET', 'b', 1)"
	for _, c := range []struct {
		step   fsm.Op
		writes bool
	}{
		{command("EVAL", script, "1", "a"), true},
		{command("FCALL", "f", "1", "a"), true},
		{command("TS.ADD", "a", "1", "1"), true},
		{command("EVAL_RO", script, "1", "a"), false},
		{command("SET", "a", "1"), false},
	} {
		alone, withRead := fsm.Op{Tx: []fsm.Op{c.step}}, fsm.Op{Tx: []fsm.Op{command("GET", "b"), c.step}}
		otherClient := &fsm.Unit{Ops: []fsm.Op{command("BITOP", "OR", "x", "b")}}
		for how, keys := range map[string][]fsm.NeededKey{
			"watched":                 alone.NeededKeys(1, fsm.NeededKey{Key: []byte("b"), NoValue: true}),
			"read in the transaction": withRead.NeededKeys(1),
			"read by another client":  keysOfAll([]*fsm.Unit{otherClient, {Ops: []fsm.Op{c.step}}}),
		} {
			locks := map[string]bool{}
			for _, k := range keys {
				locks[string(k.Key)] = k.Writes
			}
			if writes, locked := locks["b"]; !locked || writes != c.writes {
				t.Errorf("%s, with b %s: the write locks are %v", c.step.Cmd.Name, how, locks)
			}
		}
	}
}
