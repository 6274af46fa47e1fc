package agekeys

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/pem"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"
	"golang.org/x/crypto/ssh"
)

func file(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func identity(t *testing.T) *age.X25519Identity {
	t.Helper()
	//lint:ignore SA1019 Most users have keys of this type.
	i, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	return i
}

// TestKeys: what is encrypted for several recipients each of them can read, and nobody else.
func TestKeys(t *testing.T) {
	ann, ben, eve := identity(t), identity(t), identity(t)
	_, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	block, err := ssh.MarshalPrivateKey(private, "")
	if err != nil {
		t.Fatal(err)
	}
	public, err := ssh.NewPublicKey(private.Public())
	if err != nil {
		t.Fatal(err)
	}
	recipients, err := Recipients(ann.Recipient().String(), file(t, "# Ben's, and the vault's\r\n"+ben.Recipient().String()+"\r\n\n"+string(ssh.MarshalAuthorizedKey(public))))
	if err != nil || len(recipients) != 3 {
		t.Fatalf("%v: %d", err, len(recipients))
	}
	var sealed bytes.Buffer
	w, err := age.Encrypt(&sealed, recipients...)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.Write([]byte("content")); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil || !IsEncrypted(sealed.Bytes()) {
		t.Fatal(err)
	}
	for name, text := range map[string]string{"Ann": ann.String(), "Ben": "# created: today\n" + eve.String() + "\n" + ben.String() + "\n", "SSH": string(pem.EncodeToMemory(block))} {
		keys, err := Identities(file(t, text))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		r, err := Decrypt(bytes.NewReader(sealed.Bytes()), keys)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if b, err := io.ReadAll(r); err != nil || string(b) != "content" {
			t.Errorf("%s: %v: %q", name, err, b)
		}
	}
	if _, err := Decrypt(&sealed, nil); !errors.Is(err, ErrNoIdentity) {
		t.Errorf("without a key: %v", err)
	}
	if _, err := Decrypt(&sealed, []age.Identity{eve}); !errors.Is(err, ErrWrongIdentity) {
		t.Errorf("with another key: %v", err)
	}
}

// TestBadKeys: what is no key is an error that says so, without a part of what may be one.
func TestBadKeys(t *testing.T) {
	secret := identity(t).String()
	pq, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	for want, texts := range map[string][]string{
		"neither a recipient":                {"agx1none"},
		"recipient":                          {"age1hush"},
		"has a secret identity in line 2":    {file(t, "#\n"+secret)},
		"has no recipient in line 1":         {file(t, "hush-hush")},
		"has no recipients":                  {file(t, "\n# none\n")},
		"too large":                          {file(t, strings.Repeat("#", maxKeyFileSize+1))},
		"incompatible recipients":            {identity(t).Recipient().String(), pq.Recipient().String()},
		"malformed recipient \"age1yubikey1": {"age1yubikey1qwt50d05nh5vutpdzmlg5wn80xq5negm4uj9ghv0snvdd3yysf5yw3rhl3t"},
	} {
		if _, err := Recipients(texts...); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hush-") {
			t.Errorf("%v, want %s", err, want)
		}
	}
	for want, text := range map[string]string{"no identities": "# none\n", "line 1": secret[:40], "is itself encrypted": Header + "-> scrypt"} {
		if _, err := Identities(file(t, text)); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), secret[16:30]) {
			t.Errorf("%v, want %s", err, want)
		}
	}
	if all, err := Recipients(); err != nil || len(all) > 0 {
		t.Error("nobody is somebody")
	}
}

// TestSecretAsArgument checks that errors do not quote a private key that was given by mistake.
func TestSecretAsArgument(t *testing.T) {
	id := identity(t)
	secret := id.String()
	for i, text := range []string{secret, "data/" + secret, id.Recipient().String() + "\n" + secret, "-----BEGIN OPENSSH PRIVATE KEY-----\n" + secret[16:]} {
		_, recipients := Recipients(text)
		_, identities := Identities(text)
		_, fingerprint := Fingerprint("data/" + text)
		for _, err := range []error{recipients, identities, fingerprint} {
			if err == nil || strings.Contains(err.Error(), secret[16:30]) {
				t.Errorf("case %d: %v", i, err)
			}
		}
	}
}
