package fsm

import (
	"strings"
	"testing"
)

// Otherwise, the old values would count against the limit for transfers when a client reloads a database.
func TestFlushedValuesNeverTravel(t *testing.T) {
	for _, size := range []int{1, maxDelegatedBytes} {
		tx := &Op{Tx: []Op{opOf("FLUSHDB", 0), opOf("HSET h f "+strings.Repeat("v", size), 0)}}
		keys := tx.NeededKeys(1)
		if Plan(keys, []*Op{tx}, func([]byte) uint32 { return 1 }); !keys[0].NoValue {
			t.Errorf("with %d bytes of arguments, the old value is transferred", size)
		}
	}
}

// TestValuesThatMayStay checks both directions: a needless transfer counts against the limit for
// transfers, and a command that runs after the commit can no longer request keys.
func TestValuesThatMayStay(t *testing.T) {
	for lines, want := range map[string]string{
		"APPEND a x;RESTORE b 0 payload":              "a b",
		"TS.ADD a 1 1;APPEND b x":                     "a b",
		"TS.ADD a 1 1;RESTORE b 0 payload":            "a", // The restored value could have links.
		"TS.ADD a 1 1;PFCOUNT b":                      "a",
		"APPEND a x;COPY a b;APPEND c x":              "c",
		"COPY a aa;APPEND b x":                        "a aa b",
		"TS.CREATERULE a{s} aa{s} AGGREGATION sum 1":  "a{s} aa{s}",
		"TS.CREATERULE a aa AGGREGATION sum 1;INCR b": "b",
		"COPY a aa;PFCOUNT aa;APPEND b x":             "b",
	} {
		tx := &Op{}
		for line := range strings.SplitSeq(lines, ";") {
			tx.Tx = append(tx.Tx, opOf(line, 0))
		}
		keys := tx.NeededKeys(1)
		Plan(keys, []*Op{tx}, func(key []byte) uint32 { return uint32(key[0]) })
		var stay []string
		for _, k := range keys {
			if k.MayStay {
				stay = append(stay, string(k.Key))
			}
		}
		if got := strings.Join(stay, " "); got != want {
			t.Errorf("%s: %q may stay, want %q", lines, got, want)
		}
	}
}
