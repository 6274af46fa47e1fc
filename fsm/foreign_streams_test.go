package fsm

import (
	"bytes"
	"strings"
	"testing"

	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// TestReplayRedis88Streams replays commands in the forms that Redis 8.8.0 writes to its replicas
// and append-only files.
func TestReplayRedis88Streams(t *testing.T) {
	m := New(Options{Databases: 16, Level: rules.Newest})
	r := NewReplay(m, 1_700_000_000_000, rules.Newest, func(command, reply string) { t.Errorf("%s: %s", command, reply) })
	for _, line := range []string{
		"xadd y IDMP p i1 5-0 a b", "xadd y IDMP p i1 * a b", "xadd y IDMPAUTO p 6-0 a c", "xadd y IDMPAUTO p * a c",
		"xadd y MAXLEN = 3 IDMP p i2 7-0 a c", "xadd y MAXLEN ~ 100 IDMP p i2 * a c",
		"xadd y IDMPAUTO p * known only-there", // a retry of a message from before the full synchronization
		"xadd y IDMP p i1 8-0 a b",             // the other server had forgotten i1
		"XIDMPRECORD y p i3 5-0", "XGROUP CREATE y g 8-0",
		"XNACK y g FAIL IDS 2 5-0 6-0 RETRYCOUNT 3 FORCE", "xnack y g SILENT IDS 1 5",
	} {
		if err := r.Command(bytes.Fields([]byte(line))); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
	}
	if _, err := r.End(); err != nil {
		t.Fatal(err)
	}
	s := m.ks.DB(0).Find(hashslot.Of([]byte("y")), []byte("y")).Stream()
	if s.Len() != 4 || s.LastID().MS != 8 || s.Group([]byte("g")).Pending() != 2 || s.Producers().Len() != 4 {
		t.Errorf("the stream is %s", dump(m.ks))
	}
}

// TestLoadSkipsModuleData loads a file with auxiliary records of a module, as Redis Stack writes.
func TestLoadSkipsModuleData(t *testing.T) {
	const module = "\x81\x3e\x78\xab\xa9\xc7\x10\x44\x01"
	const aux = "\xf7" + module + "\x02\x01" + "\x01\x05" + "\x02\x07" + "\x03abcd" + "\x04abcdefgh" + "\x05\x02hi" + "\x00"
	load := func(body string) (Loaded, error) {
		f := newOldFile(10)
		f.WriteString(body)
		return New(plain).Load(bytes.NewReader(f.end(10)), 0, false, Options{})
	}
	if n, err := load(aux + "\x00\x01k\x01v" + aux); err != nil || n.Keys != 1 || n.Modules != "PnirqccQR" {
		t.Errorf("%+v, %v", n, err)
	}
	if _, err := load(aux + "\x07\x03doc" + module + "\x02\x01\x00"); err == nil || !strings.Contains(err.Error(), `key "doc"`) {
		t.Errorf("a module's key: %v", err)
	}
	if _, err := load("\xf7" + module + "\x02\x01\x09"); err == nil {
		t.Error("a damaged record is accepted")
	}
}
