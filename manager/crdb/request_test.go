package crdb

import (
	"encoding/pem"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/manager/trust"
)

// TestExpiredClientCertificate checks that a certificate which has expired since it was added does
// not block unrelated changes, but does block a new instance.
func TestExpiredClientCertificate(t *testing.T) {
	all, eu, us, ap := created(t)
	expired, err := trust.SelfSigned(time.Now().AddDate(-30, 0, 0))
	must(t, err)
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: expired.Certificate[0]})
	for _, f := range []*fake{eu, us} {
		f.service.Defaults.TLS, f.service.Defaults.Certificates = true, []string{string(text)}
	}
	eu.does("PATCH /v1/crdbs/GUID", `{"default_db_config":{"memory_size":20000000}}`)
	sizes(t, all, "[[20] [20] []]")
	_, err = eu.ask("POST /v1/crdbs/GUID/updates", `{"add_instances":[`+ap.asInstance()+`]}`)
	if err == nil || !strings.Contains(err.Error(), "expired") {
		t.Errorf("adding an instance: got %v, want an expired certificate", err)
	}
}
