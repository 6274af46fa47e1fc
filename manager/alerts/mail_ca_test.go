package alerts

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/manager/cluster/clustertest"
)

// issue returns a certificate and its PEM text. It is self-signed if ca is nil.
func issue(t *testing.T, template x509.Certificate, ca *tls.Certificate) (tls.Certificate, string) {
	t.Helper()
	public, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template.Subject = pkix.Name{CommonName: rand.Text()}
	if template.NotAfter.IsZero() {
		template.NotAfter = time.Now().Add(time.Hour)
	}
	if ca == nil {
		ca = &tls.Certificate{Leaf: &template, PrivateKey: key}
	}
	der, err := x509.CreateCertificate(rand.Reader, &template, ca.Leaf, public, ca.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

// TestRelayCertificate checks which certificates of a relay are accepted with which settings.
func TestRelayCertificate(t *testing.T) {
	defer func(was tls.Certificate) { certificate = was }(certificate)
	ca, caText := issue(t, x509.Certificate{IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}, nil)
	signed, _ := issue(t, x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}, &ca)
	misnamed, _ := issue(t, x509.Certificate{DNSNames: []string{"other.example"}}, &ca)
	own, ownText := issue(t, x509.Certificate{}, nil)
	expired, expiredText := issue(t, x509.Certificate{NotAfter: time.Now().Add(-time.Hour)}, nil)
	for name, c := range map[string]struct {
		served        tls.Certificate
		mode, trusted string
		ok            bool
	}{
		"self-signed, no setting":     {own, opportunisticTLS, "", false},
		"self-signed, no TLS":         {own, plain, "", true},
		"self-signed, trusted":        {own, opportunisticTLS, ownText, true},
		"self-signed, implicit TLS":   {own, onlyTLS, ownText, true},
		"self-signed, another is set": {own, startTLS, caText, false},
		"self-signed, expired":        {expired, startTLS, expiredText, false},
		"private CA":                  {signed, startTLS, caText, true},
		"private CA, wrong name":      {misnamed, startTLS, caText, false},
	} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		certificate = c.served
		done := make(chan struct{})
		go func() { // ends with the connection
			defer close(done)
			if conn, err := l.Accept(); err == nil {
				serveSecure(conn, c.mode, make(chan string, 1))
			}
		}()
		o := &Sender{Host: "127.0.0.1", Port: l.Addr().(*net.TCPAddr).Port, TLS: c.mode, CACert: c.trusted}
		steps := testMail(t.Context(), o, "cluster.local", "a@b.c", []Line{{On: true, Text: "test"}})
		if last := steps[len(steps)-1]; last.OK != c.ok || !c.ok && !strings.HasSuffix(last.Text, "smtp_tls_mode to none") {
			t.Errorf("%s: %+v", name, last)
		}
		_ = l.Close()
		<-done
	}
}

// TestCACertSetting checks which values of smtp_ca_cert are stored.
func TestCACertSetting(t *testing.T) {
	c := clustertest.New(t, 1)
	_, text := issue(t, x509.Certificate{}, nil)
	key := string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: []byte("secret")}))
	for value, ok := range map[string]bool{text: true, text + text: true, "": true, "/etc/ca.pem": false, text + key: false, strings.Repeat(text, 200): false} {
		body, _ := json.Marshal(map[string]string{"smtp_ca_cert": value})
		w, _, err := Split(c.State(), body)
		if err == nil {
			err = w.Store(t.Context(), c, "admin")
		}
		if (err == nil) != ok || ok && Shown(c.State())["smtp_ca_cert"] != value {
			t.Errorf("%.40q: %v", value, err)
		}
	}
}
