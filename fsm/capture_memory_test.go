package fsm

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/keyspace"
)

// capturedValues is a pair with 20 keys of 100 KB, which expire after a second. The capture records
// later changes with their values.
type capturedValues struct {
	*pair
	def   *catalog.Capture
	after keyspace.StreamID
}

func newCapturedValues(t *testing.T) *capturedValues {
	c := &capturedValues{pair: newPair(t, Options{})}
	for i := range 20 {
		c.doWords(fmt.Sprintf("SETRANGE k%d 100000 x", i))
		c.doWords(fmt.Sprintf("PEXPIRE k%d 1000", i))
	}
	c.def = c.capture(catalog.Capture{Name: "s", Prefixes: []string{"k"}, Values: 1 << 20, Keep: 64 << 20})
	c.count()
	return c
}

// count returns the number of new changes, and how many of them have a value.
func (c *capturedValues) count() (changes, values int) {
	for _, e := range capturedSince(c.leader, c.def, &c.after) {
		if changes++; e["value"] != "" {
			values++
		}
	}
	return changes, values
}

func TestChangesLoseValuesWithoutRoom(t *testing.T) {
	c := newCapturedValues(t)
	tx := Op{Slot: -1}
	for i := range 20 {
		tx.Tx = append(tx.Tx, opOf(fmt.Sprintf("SETRANGE k%d 0 y", i), 0))
	}
	for room, want := range map[int64]int{0: 20, 1 << 20: 3, NoCaptureRoom: 0} {
		c.captureRoom = room
		c.apply(0, tx)
		if changes, values := c.count(); changes != 20 || values != want {
			t.Errorf("with a room of %d: %d changes with %d values, want 20 with %d", room, changes, values, want)
		}
	}
	c.compare()
}

func TestExpiryWaitsForCaptureRoom(t *testing.T) {
	c := newCapturedValues(t)
	second := catalog.Capture{Name: "t", Prefixes: []string{"k"}, Values: 1 << 20, Keep: 64 << 20}
	c.capture(second) // An expiry now adds twice as much as it frees.
	c.now, c.captureRoom = c.now+2000, 1<<20
	for left := 20; left > 0; {
		c.apply(100)
		changes, values := c.count()
		if changes == 0 || changes > 7 || values != changes {
			t.Fatalf("an entry has recorded %d of %d changes, with %d values", changes, left, values)
		}
		left -= changes
	}
	c.compare()
}

func TestStreamDoesNotGrowWithoutRoom(t *testing.T) {
	c := newCapturedValues(t)
	for i := range 20 {
		c.doWords(fmt.Sprintf("SETRANGE k%d 0 y", i))
	}
	c.captureRoom = NoCaptureRoom
	before := c.leader.ks.Used()
	for i := range 5000 {
		c.doWords(fmt.Sprintf("SET k%01000d %d", 0, i))
	}
	if grown := c.leader.ks.Used() - before; grown < -128<<10 || grown > 1<<20 {
		t.Errorf("the data has grown by %d bytes", grown)
	}
	c.compare()
}

// TestChangedNamesAreKeptOnce checks that the names of an operation's keys do not retain outgrown
// buffers.
func TestChangedNamesAreKeptOnce(t *testing.T) {
	const keys, length = 20_000, 300
	var s capturedStep
	names, name := make([][]byte, keys), make([]byte, length)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for i := range names {
		name[0] = byte(i)
		names[i] = s.keep(name)
	}
	runtime.ReadMemStats(&after)
	if used := after.TotalAlloc - before.TotalAlloc; used > 2*keys*length {
		t.Errorf("%d bytes of names take %d", keys*length, used)
	}
	for i, name := range names {
		if len(name) != length || name[0] != byte(i) {
			t.Fatalf("name %d has changed", i)
		}
	}
}
