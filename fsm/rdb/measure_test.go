package rdb

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/keyspace"
)

// TestDumpMemoryCoversValue uses a payload of each old form. Package test/amplify measures the
// current forms at a large size.
func TestDumpMemoryCoversValue(t *testing.T) {
	const header = 128 // The estimate omits the fixed part of a value.
	limits := keyspace.DefaultLimits()
	for name, payload := range oldForms(t) {
		v, err := ParseDump(payload, &limits)
		if err != nil {
			t.Fatal(name, err)
		}
		if got := DumpMemory(payload, &limits); got+header < int64(v.MemUsage()) {
			t.Errorf("%s: the estimate is %d bytes, and the value takes %d", name, got, v.MemUsage())
		}
	}
}

// TestDumpMemoryOfDamagedPayloads checks that a length which the payload only claims does not count.
func TestDumpMemoryOfDamagedPayloads(t *testing.T) {
	const mostPerByte = 100 * timedFieldBytes
	limits := keyspace.DefaultLimits()
	for name, payload := range oldForms(t) {
		for valueType := range 256 {
			for i := range min(len(payload), 40) {
				damaged := bytes.Clone(payload)
				damaged[i], damaged[0] = len64, byte(valueType)
				for _, b := range [][]byte{damaged, damaged[:i], damaged[:len(damaged)-1]} {
					if got := DumpMemory(b, &limits); got < 0 || got > mostPerByte*int64(len(b)) {
						t.Fatalf("%s as type %d, damaged at byte %d: the estimate is %d", name, valueType, i, got)
					}
				}
			}
		}
	}
}

// TestDumpMemoryOfPackedHash checks that only a hash which becomes a table is charged for one.
func TestDumpMemoryOfPackedHash(t *testing.T) {
	usual, small := keyspace.DefaultLimits(), keyspace.DefaultLimits()
	small.HashMaxListpackEntries = 10
	v := keyspace.NewHashValue(&keyspace.Hash{})
	for i := range 100 {
		v.Hash().Set(fmt.Append(nil, i), []byte(strings.Repeat("v", 20)), &usual)
	}
	for _, payload := range [][]byte{AppendDump(nil, &v), AppendPlainDump(nil, &v)} {
		packed, table := DumpMemory(payload, &usual), DumpMemory(payload, &small)
		if size := int64(v.MemUsage()); packed < size || packed > 4*size || table-packed != 100*elementBytes*9/8 {
			t.Errorf("a hash of %d bytes is estimated at %d, and as a table at %d", size, packed, table)
		}
	}
}
