package fsm

import (
	"encoding/binary"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/rules"
)

func TestRestoreForeignType(t *testing.T) {
	payload := binary.BigEndian.AppendUint64([]byte("\x07\x81"), rdb.ModuleID("MBbloom--", 4))
	payload = binary.LittleEndian.AppendUint16(append(payload, 0), rdb.Version)
	payload = binary.LittleEndian.AppendUint64(payload, rdb.CRC64(0, payload))
	for level, want := range map[rules.Level]string{
		rules.Sketches - 1: "-ERR Bad data format\r\n",
		rules.Sketches:     `-ERR Bad data format: key "seen": Quorate cannot read the encoding of a Redis Bloom filter; to move it`,
	} {
		p := newPair(t, Options{})
		p.level = level
		if got := string(p.apply(0, p.op("RESTORE", "seen", "0", string(payload)))); !strings.HasPrefix(got, want) {
			t.Errorf("level %d: got %q, want %q", level, got, want)
		}
	}
}
