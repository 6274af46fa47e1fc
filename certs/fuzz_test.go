package certs

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"testing"

	"github.com/quorate/quorate/certs/certtest"
)

// FuzzPEM makes sure that no file of certificates or keys panics: they are read again while the server runs.
func FuzzPEM(f *testing.F) {
	dir, o := files(f, certtest.NewCA("seed", certtest.Leaf{}))
	names, err := filepath.Glob(filepath.Join(dir, "*"))
	if err != nil || len(names) == 0 || o == (Options{}) {
		f.Fatal(names, err)
	}
	for _, name := range names {
		text, err := os.ReadFile(name)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(text)
	}
	f.Add([]byte("-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n\nAAAA\n-----END RSA PRIVATE KEY-----\n"))
	f.Fuzz(func(t *testing.T, text []byte) {
		x509.NewCertPool().AppendCertsFromPEM(certificates(text))
		for _, pass := range []string{"", "secret"} {
			if key, err := decryptKey(text, pass); err == nil {
				_, _ = tls.X509KeyPair(text, key)
			}
		}
	})
}
