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
