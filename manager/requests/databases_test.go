package requests

import (
	"encoding/pem"
	"errors"
	"testing"
	"time"

	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/trust"
)

// TestExpiredClientCertificate checks that an expired certificate can be kept, but not added.
func TestExpiredClientCertificate(t *testing.T) {
	expired, err := trust.SelfSigned(time.Now().AddDate(-30, 0, 0))
	if err != nil {
		t.Fatal(err)
	}
	certificates := []string{string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: expired.Certificate[0]}))}
	q, c, _ := begin(t, 1)
	d, err := q.CreateDatabase(t.Context(), "anna", 0, state.Wanted{Name: "db", Eviction: "noeviction", Sync: "always", TLS: true}, false)
	if err != nil {
		t.Fatal(err)
	}
	c.Set(t, func(s *state.State) { s.Databases[d.ID].Status = state.Active })
	_, err = q.ChangeDatabase(t.Context(), "anna", d.ID, false, func(w *state.Wanted) error { w.Certificates = certificates; return nil })
	if problem := new(state.Problem); !errors.As(err, &problem) || problem.Code != "certificate_expired" {
		t.Errorf("adding the certificate: %v", err)
	}
	c.Set(t, func(s *state.State) { s.Databases[d.ID].Wanted.Certificates = certificates })
	if _, err := q.ChangeDatabase(t.Context(), "anna", d.ID, false, func(w *state.Wanted) error { w.Clients = 10; return nil }); err != nil {
		t.Errorf("an unrelated change: %v", err)
	}
}
