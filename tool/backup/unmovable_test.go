package backup

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/fsm/rdb"
)

func TestSoundFileIsNotCorrupt(t *testing.T) {
	write := func(body string, flip uint64) string {
		b, path := []byte(body+"\xff"), filepath.Join(t.TempDir(), "x.rdb")
		if err := os.WriteFile(path, binary.LittleEndian.AppendUint64(b, rdb.CRC64(0, b)^flip), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	const head = "REDIS0012\xfe\x00\x00\x01k\x01v"
	module := head + "\x07\x01m\x81" + string(binary.BigEndian.AppendUint64(nil, rdb.ModuleID("graphdata", 1))) + "\x00"
	f := newFakeServer(t)
	for _, body := range []string{module, head + "\x78\x01h", "REDIS0099"} {
		for flip, want := range []string{"unsupported-data", "file-corrupted"} {
			path := write(body, uint64(flip))
			_, verified := Verify(t.Context(), VerifyOptions{From: path, DB: -1})
			_, restored := restore(t, path, f)
			if ReasonOfRestore(verified) != want || ReasonOfRestore(restored) != want || len(f.has) > 0 {
				t.Errorf("%q: verify: %v; restore: %v; want %s", body, verified, restored, want)
			}
		}
	}
	r, err := Restore(t.Context(), RestoreOptions{From: write(module, 0), To: Access{Addr: f.addr, Timeout: time.Minute}, DB: -1, SkipUnsupported: true})
	if err != nil || r.Keys != 2 || r.Existing != 1 || r.Skipped != 1 || len(r.Warnings) != 1 || !strings.Contains(r.Warnings[0], `graphdata: 1 ("m")`) {
		t.Errorf("got %+v, %v", r, err)
	}
}
