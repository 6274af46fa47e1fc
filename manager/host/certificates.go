package host

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/monotonic"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/trust"
)

// This file manages the TLS certificates of the machine and its servers. To clients, a server
// presents the machine's certificate, signed by the cluster's CA, or a custom one from the
// database's owner. Between members, it uses the machine's certificate, except while joining an
// adopted server whose nodes require one from their own CA (control/adoption.go).
//
// Keys other than the machine's are stored in the member's directory, so they are deleted with it.

// PEMFiles holds the paths of a certificate, its private key, and the CAs that verify peers.
type PEMFiles struct{ Certificate, Key, Authorities string }

var (
	customCertFiles = PEMFiles{Certificate: "shown.pem", Key: "shown.Key"}
	linkFiles       = PEMFiles{Certificate: "links.pem", Key: "links.Key", Authorities: "links-ca.pem"}
)

// MachineFiles returns the files of the machine's certificate. dir is the manager's directory.
func MachineFiles(dir string) PEMFiles {
	return PEMFiles{Certificate: filepath.Join(dir, "machine.pem"), Key: filepath.Join(dir, "machine.key"), Authorities: filepath.Join(dir, "ca.pem")}
}

// serverCertFiles returns the files of the certificate that a database presents to clients.
func serverCertFiles(w *state.Wanted, dir string) PEMFiles {
	if w.Shown != nil {
		return customCertFiles
	}
	return MachineFiles(dir)
}

// clientCAFile returns the file against which a database verifies client certificates. If it
// requires none, the cluster's CA serves as a placeholder.
func clientCAFile(d *state.Database, dir string) string {
	if len(d.Wanted.Certificates) == 0 {
		return filepath.Join(dir, "ca.pem")
	}
	return filepath.Join(dir, fmt.Sprintf("clients-%d.pem", d.ID))
}

// certificates returns the configuration lines for TLS between members.
func (h *Host) certificates(s *state.State, d *state.Database) []string {
	links, encrypted := MachineFiles(h.Dir), "yes"
	if d.Adoption.LinksByTheirs() {
		links = linkFiles
	} else if d.Adoption != nil && (d.Adoption.TLS == nil || !d.Adoption.TLS.Links) {
		encrypted = "no" // the adopted server's nodes do not use TLS between them
	}
	return []string{
		"tls-cluster " + encrypted,
		"quorate-peer-tls-cert-file " + config.Quote(links.Certificate),
		"quorate-peer-tls-key-file " + config.Quote(links.Key),
		"quorate-peer-tls-ca-cert-file " + config.Quote(links.Authorities),
		"quorate-tls-node-names " + trust.NodeNames(s.Cluster.ID),
	}
}

// writeCertificates writes the certificates and keys that a member needs to its directory, and
// removes obsolete ones. Servers reload the files when they change.
func (h *Host) writeCertificates(s *state.State, d *state.Database, member *state.Member) error {
	dir := filepath.Dir(h.Servers.Socket(state.ServerName(d.ID, member)))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	texts := map[string]string{customCertFiles.Certificate: "", customCertFiles.Key: "", linkFiles.Certificate: "", linkFiles.Key: "", linkFiles.Authorities: ""}
	if own := d.Wanted.Shown; own != nil {
		texts[customCertFiles.Certificate], texts[customCertFiles.Key] = own.Certificate, own.Key
	}
	if d.Adoption.LinksByTheirs() {
		texts[linkFiles.Certificate], texts[linkFiles.Key] = d.Adoption.TLS.Own.Certificate, d.Adoption.TLS.Own.Key
	}
	if d.Adoption != nil && d.Adoption.TLS != nil && d.Adoption.TLS.Links {
		// Trust the cluster's CA too, because members switch to their machines' certificates one at
		// a time.
		texts[linkFiles.Authorities] = strings.TrimSpace(d.Adoption.TLS.Authorities) + "\n" + s.Cluster.Authority.Certificate
	}
	for name, text := range texts {
		path := filepath.Join(dir, name)
		old, err := os.ReadFile(path)
		switch {
		case err != nil && !errors.Is(err, fs.ErrNotExist):
			return err
		case text == string(old): // unchanged, or absent and not needed
		case text == "":
			err = os.Remove(path)
		default:
			err = state.WriteFile(path, []byte(text))
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("write %s: %w", name, err)
		}
	}
	return nil
}

// Trust describes a machine's progress in a CA rotation.
type Trust struct {
	Trusted string `json:"trusted"` // digest of the trusted CA certificates
	Signer  string `json:"signer"`  // digest of the CA that signed the machine's certificate
	For     int64  `json:"for"`     // seconds since this manager applied the two
}

// FollowAuthority updates the machine's trusted CAs and its certificate to match s. If the CAs have
// changed, it calls connect to reconfigure the manager's own connections.
func (h *Host) FollowAuthority(s *state.State, machine int, connect func(*state.State) error) error {
	s, err := withValidAuthority(s)
	if err != nil {
		return err
	}
	now := Trust{Trusted: trust.Digest(trust.Trusted(&s.Cluster)), Signer: trust.Digest(s.Cluster.Authority.Certificate)}
	if was := h.trust.Load(); was != nil && was.Trusted == now.Trusted && was.Signer == now.Signer {
		if s.Machines[machine] == nil || slices.Equal(*h.names.Load(), trust.MachineNames(s)) {
			return nil
		}
		return h.Certify(s, machine)
	}
	if err := h.Certify(s, machine); err != nil {
		return err
	}
	if err := connect(s); err != nil {
		return err
	}
	now.For = monotonic.Now()
	h.trust.Store(&now)
	return nil
}

// withValidAuthority returns a shallow copy of the state whose CA has not expired.
func withValidAuthority(s *state.State) (*state.State, error) {
	valid := *s
	var err error
	valid.Cluster, err = trust.AsOf(s.Cluster, time.Now())
	return &valid, err
}

// Trusts returns which CAs the machine currently uses.
func (h *Host) Trusts() Trust {
	now := h.trust.Load()
	if now == nil {
		return Trust{}
	}
	return Trust{now.Trusted, now.Signer, int64(monotonic.Since(now.For).Seconds())}
}

// Certificate returns the machine's certificate, or nil until the machine is in a cluster.
func (h *Host) Certificate() *tls.Certificate { return h.pair.Load() }

// Certify issues a new certificate for the machine if one is due, and updates the PEM files.
func (h *Host) Certify(s *state.State, machine int) error {
	h.certifying.Lock()
	defer h.certifying.Unlock()
	var has struct{ Certificate, Key string }
	s, err := withValidAuthority(s)
	if err != nil {
		return err
	}
	at := s.Machines[machine]
	err = state.ReadJSON(h.path("certificate.json"), &has)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if now := time.Now(); trust.Due(has.Certificate, s.Cluster.Authority, at, now) {
		if has.Certificate, has.Key, err = trust.Machine(s.Cluster.Authority, &s.Cluster, at, now); err != nil {
			return err
		}
		if err := state.WriteJSON(h.path("certificate.json"), has); err != nil {
			return err
		}
	}
	pair, err := tls.X509KeyPair([]byte(has.Certificate), []byte(has.Key))
	if err != nil {
		return err
	}
	h.pair.Store(&pair)
	names := trust.MachineNames(s)
	current, _ := os.ReadFile(h.path("machine.pem")) // if it cannot be read, it is replaced
	forServers, err := trust.ForServers(s.Cluster.Authority, pair.Leaf, names, current)
	if err != nil {
		return err
	}
	// Servers load the certificates from these files.
	for name, text := range map[string]string{"ca.pem": trust.Trusted(&s.Cluster), "machine.pem": forServers, "machine.key": has.Key} {
		if old, err := os.ReadFile(h.path(name)); err != nil || string(old) != text {
			if err := state.WriteFile(h.path(name), []byte(text)); err != nil {
				return err
			}
		}
	}
	h.names.Store(&names)
	return nil
}
