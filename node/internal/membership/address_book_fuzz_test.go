package membership

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
)

// FuzzAddressBook checks that no content of the address file prevents startup.
func FuzzAddressBook(f *testing.F) {
	id := datadir.NewID()
	for _, seed := range []string{`{"nodes":{"` + id + `":{"found":"127.0.0.1:1","name":"a:1"}}}`, `{"nodes":null}`, `{"nodes":{"x":{}},"crc":""}`, `[]`, "", "\x00"} {
		f.Add([]byte(seed))
	}
	dir := f.TempDir()
	f.Fuzz(func(t *testing.T, text []byte) {
		if err := os.WriteFile(filepath.Join(dir, datadir.AddressesFile), text, 0o600); err != nil {
			t.Fatal(err)
		}
		ad := NewAddresses(core.MapWriter{Core: core.NewCore(core.Options{Dir: dir, Logger: hclog.NewNullLogger()})})
		ad.OpenBook()
		for id, addr := range *ad.book.found.Load() {
			if !datadir.IsID(id) || addr == "" {
				t.Errorf("%q is at %q", id, addr)
			}
		}
	})
}
