package rdb

import (
	"bytes"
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
		if got := DumpMemory(payload); got+header < int64(v.MemUsage()) {
			t.Errorf("%s: the estimate is %d bytes, and the value takes %d", name, got, v.MemUsage())
		}
	}
}

// TestDumpMemoryOfDamagedPayloads checks that a length which the payload only claims does not count.
func TestDumpMemoryOfDamagedPayloads(t *testing.T) {
	const mostPerByte = 100 * elementBytes
	for name, payload := range oldForms(t) {
		for valueType := range 256 {
			for i := range min(len(payload), 40) {
				damaged := bytes.Clone(payload)
				damaged[i], damaged[0] = len64, byte(valueType)
				for _, b := range [][]byte{damaged, damaged[:i], damaged[:len(damaged)-1]} {
					if got := DumpMemory(b); got < 0 || got > mostPerByte*int64(len(b)) {
						t.Fatalf("%s as type %d, damaged at byte %d: the estimate is %d", name, valueType, i, got)
					}
				}
			}
		}
	}
}
