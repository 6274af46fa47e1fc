package network

import (
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/node"
)

// TestUnusableLinkFiles: a node whose files for TLS can't be read, and that doesn't ask for TLS, has no certificate for
// those who do.
func TestUnusableLinkFiles(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "missing")
	cfg, err := config.Load(config.Invocation{Options: "cluster-enabled yes\ntls-cert-file " + missing + "\ntls-key-file " + missing + "\ntls-ca-cert-file " + missing},
		nil, config.Options{Check: admin.CheckLines()})
	if err != nil {
		t.Fatal(err)
	}
	o := node.Options{Cluster: true}
	l, err := ProtectLinks(cfg, &o, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if own, cas := l.load(); own != nil || cas != nil {
			t.Error("there is a certificate")
		}
		l.read = l.read.Add(-2 * linkReloadInterval)
	}
}
