package backup

import (
	"bytes"
	"crypto/rand"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/quorate/quorate/agekeys"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/tool/backup/place"
)

func newIdentity(t *testing.T) *age.X25519Identity {
	t.Helper()
	//lint:ignore SA1019 Most users have keys of this type.
	i, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	return i
}

// TestSealed: of an encrypted backup nothing is in clear but its manifest, and it is one for who has the key, and for nobody else.
func TestSealed(t *testing.T) {
	begin, end := startBucket(t)
	key, other := newIdentity(t), newIdentity(t)
	f := newFakeServer(t)
	f.acl = newFakeUsers("user default on nopass ~* &* +@all", "user ann on #9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08 ~* &* +@all")
	f.slots = func() string { return "*1\r\n" + f.row(0, 16383) }
	f.file = func(int) []byte { return groupFile(1, "0-16383", "visible") }
	dir := t.TempDir()
	for _, to := range []string{filepath.Join(dir, "tree"), filepath.Join(dir, "one.rdb.age"), begin + "tree" + end, begin + "one.rdb.age" + end} {
		o := TakeOptions{From: Access{Addr: f.addr, Timeout: 5 * time.Second}, To: to, Users: !Single(to), Recipients: []age.Recipient{key.Recipient()}, Progress: io.Discard}
		m, err := Take(t.Context(), o)
		if err != nil {
			t.Fatalf("%s: %v", to, err)
		}
		v := VerifyOptions{From: to, DB: -1, Users: true, Progress: io.Discard}
		if _, err := Verify(t.Context(), v); !errors.Is(err, agekeys.ErrNoIdentity) {
			t.Errorf("%s without a key: %v", to, err)
		}
		v.Identities = []age.Identity{other}
		if _, err := Verify(t.Context(), v); !errors.Is(err, agekeys.ErrWrongIdentity) {
			t.Errorf("%s with another key: %v", to, err)
		}
		v.Identities = []age.Identity{other, key}
		found, err := Verify(t.Context(), v)
		if err != nil || found.Contents.Keys != 1 || found.Bytes != m.Bytes {
			t.Errorf("%s: %v: %+v", to, err, found)
		}
	}
	all := begin + "all" + end
	o := TakeOptions{From: Access{Addr: f.addr, Timeout: 5 * time.Second}, To: all, Users: true, Recipients: []age.Recipient{key.Recipient()}, Progress: io.Discard}
	if _, _, err := TakeSeries(t.Context(), o, Series{Name: "a"}); err != nil {
		t.Error(err)
	}
	if saved := list(t, all); len(saved) != 1 || saved[0].State != Good || !saved[0].Encrypted {
		t.Errorf("a series: %+v", saved)
	}
	if err := filepath.WalkDir(dir, func(path string, e os.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		text, err := os.ReadFile(path)
		for _, secret := range []string{"visible", "user ann", "9f86d081", "REDIS"} {
			if bytes.Contains(text, []byte(secret)) {
				t.Errorf("%s has %q", path, secret)
			}
		}
		if clear := filepath.Base(path) == manifestName; clear == agekeys.IsEncrypted(text) {
			t.Errorf("%s is in clear: %v", path, clear)
		}
		return err
	}); err != nil {
		t.Error(err)
	}
	for _, to := range []string{"x.rdb", "x.rdb.age"} {
		o := TakeOptions{From: Access{Addr: f.addr, Timeout: 5 * time.Second}, To: filepath.Join(dir, to), Progress: io.Discard}
		if to == "x.rdb" {
			o.Recipients = []age.Recipient{key.Recipient()}
		}
		if _, err := Take(t.Context(), o); !errors.Is(err, errSealedName) {
			t.Errorf("%s: %v", to, err)
		}
	}
}

// TestSealedDamaged: whatever byte of an encrypted file is another one, or where it ends, it isn't taken for a backup.
func TestSealedDamaged(t *testing.T) {
	key := newIdentity(t)
	var sealed bytes.Buffer
	w, err := age.Encrypt(&sealed, key.Recipient())
	if err != nil {
		t.Fatal(err)
	}
	var long strings.Builder
	for long.Len() < 100_000 {
		long.WriteString(rand.Text())
	}
	if _, err := w.Write(groupFile(1, "0-16383", long.String())); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "x.rdb")
	check := func(b []byte) error {
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
		s, err := openSource(t.Context(), path, place.Options{})
		if err != nil {
			t.Fatal(err)
		}
		s.identities = []age.Identity{key}
		_, err = s.read(t.Context(), newProgress(io.Discard), func(*rdb.Record, int64) error { return nil })
		return err
	}
	whole := sealed.Bytes()
	if err := check(whole); err != nil {
		t.Fatalf("what age has encrypted: %v", err)
	}
	for _, at := range []int{10, 30, 170, 300, 70_000, len(whole) - 1} {
		damaged := bytes.Clone(whole)
		damaged[at] ^= 1
		if check(damaged) == nil {
			t.Errorf("byte %d is another one, and nobody cares", at)
		}
		if check(whole[:at]) == nil {
			t.Errorf("it ends at %d, and nobody cares", at)
		}
	}
}
