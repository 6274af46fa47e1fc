package databases

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/trust"
)

// TestExpiredCertificates restarts a cluster whose machine certificates expired while it was
// switched off. The data is served again, a removed machine stays out, and the expired
// certificates themselves are refused.
func TestExpiredCertificates(t *testing.T) {
	w := begin(t, 4)
	removed, members := w.machines[3], w.machines[:3]
	w.must(removed.off())
	w.until("the fourth machine is removed", func() error {
		return w.api.ask(w.ctx, members[0].address, http.MethodPost, "/v1/nodes/4/actions/remove", nil, nil)
	})
	w.until("every machine knows that", func() error {
		for _, m := range members {
			if s, err := state.Load(filepath.Join(m.dir, "state.json")); err != nil || s.Machines[4] != nil {
				return fmt.Errorf("%s still lists it (%v)", m.address, err)
			}
		}
		return nil
	})
	w.must(w.api.ask(w.ctx, members[0].address, http.MethodPost, "/v1/bdbs", map[string]any{"name": "db-1", "memory_size": 60 << 20, "replication": true, "port": 12001}, nil))
	db := w.active(0)[0]
	programs := write(w.ctx, db.Endpoints[0].Addresses, 12001, 1)
	w.until("writes are acknowledged", func() error {
		if programs.all[0].done.Load() < 10 {
			return errors.New("too few")
		}
		return whole(w, db)
	})
	programs.stop()

	var expired tls.Certificate
	for i, m := range w.machines {
		w.must(m.off())
		expired = w.backdateCertificate(m, i+1)
	}
	for _, m := range members {
		w.must(m.start())
	}
	w.active(0)
	w.until("all replicas are complete", func() error { return whole(w, db) })
	w.until("no acknowledged write is missing", func() error { _, err := programs.check(w.ctx, members[0].address, 12001); return err })
	w.until("the state can be changed", func() error {
		return w.api.ask(w.ctx, members[1].address, http.MethodPut, "/v1/cluster", map[string]int{"replace_after": 600}, nil)
	})

	// The port between managers. With TLS 1.3 the client learns of a refusal when it reads.
	c, err := tls.Dial("tcp", net.JoinHostPort(members[0].address, "9446"), &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{expired}})
	w.must(err)
	defer c.Close()
	_, _ = io.WriteString(c, "GET /report?from=2 HTTP/1.0\r\n\r\n") // may already fail
	if reply, _ := io.ReadAll(c); len(reply) > 0 {
		t.Errorf("an expired certificate is answered: %.100q", reply)
	}

	w.must(removed.start())
	w.until("the removed machine deletes its membership", func() error {
		if _, err := os.Stat(filepath.Join(removed.dir, "machine.json")); !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("machine.json is still there (%v)", err)
		}
		return nil
	})
}

// backdateCertificate replaces the certificate of a stopped machine with one that expired a year
// ago, and returns it.
func (w *world) backdateCertificate(m *machine, id int) tls.Certificate {
	w.t.Helper()
	s, err := state.Load(filepath.Join(m.dir, "state.json"))
	w.must(err)
	certificate, key, err := trust.Machine(s.Cluster.Authority, &s.Cluster, s.Machines[id], time.Now().AddDate(-2, 0, 0))
	w.must(err)
	w.must(state.WriteJSON(filepath.Join(m.dir, "certificate.json"), struct{ Certificate, Key string }{certificate, key}))
	w.must(state.WriteFile(filepath.Join(m.dir, "machine.pem"), []byte(certificate)))
	w.must(state.WriteFile(filepath.Join(m.dir, "machine.key"), []byte(key)))
	pair, err := tls.X509KeyPair([]byte(certificate), []byte(key))
	w.must(err)
	return pair
}
