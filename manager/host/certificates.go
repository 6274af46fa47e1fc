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

	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/trust"
)

// Which certificates a member shows. Clients see that of its machine, which the cluster's authority has signed, or one that the database's owner has
// given. Links between members always have that of the machine, but while the members are to join an adopted server whose nodes ask for one of
// their own authority (control/adoption.go).
//
// Keys that don't belong to the machine are in the member's directory, so that they go with it.

// PEMFiles are the names of a certificate, its key, and the authorities of others.
type PEMFiles struct{ Certificate, Key, Authorities string }

var (
	shownFiles = PEMFiles{Certificate: "shown.pem", Key: "shown.Key"}
	linkFiles  = PEMFiles{Certificate: "links.pem", Key: "links.Key", Authorities: "links-ca.pem"}
)

// MachineFiles returns those of a machine's own certificate. dir is that of its manager.
func MachineFiles(dir string) PEMFiles {
	return PEMFiles{Certificate: filepath.Join(dir, "machine.pem"), Key: filepath.Join(dir, "machine.key"), Authorities: filepath.Join(dir, "ca.pem")}
}

// shownTo returns what clients of a database see on a machine.
func shownTo(w *state.Wanted, dir string) PEMFiles {
	if w.Shown != nil {
		return shownFiles
	}
	return MachineFiles(dir)
}

// clientsFile returns that with the certificates which clients of a database can show. Without any it is that of the cluster's own authority,
// which is asked for nothing then.
func clientsFile(d *state.Database, dir string) string {
	if len(d.Wanted.Certificates) == 0 {
		return filepath.Join(dir, "ca.pem")
	}
	return filepath.Join(dir, fmt.Sprintf("clients-%d.pem", d.ID))
}

// certificates returns the lines of a member's file about TLS between members.
func (h *Host) certificates(s *state.State, d *state.Database) []string {
	links, encrypted := MachineFiles(h.Dir), "yes"
	if d.Adoption.LinksByTheirs() {
		links = linkFiles
	} else if d.Adoption != nil && (d.Adoption.TLS == nil || !d.Adoption.TLS.Links) {
		encrypted = "no" // the server's nodes have none of our certificates
	}
	return []string{
		"tls-cluster " + encrypted,
		"quorate-peer-tls-cert-file " + links.Certificate,
		"quorate-peer-tls-key-file " + links.Key,
		"quorate-peer-tls-ca-cert-file " + links.Authorities,
		"quorate-tls-node-names " + trust.NodeNames(s.Cluster.ID),
	}
}

// writeCertificates writes the files in a member's directory that it needs, and removes the others. Servers read them again when they change.
func (h *Host) writeCertificates(s *state.State, d *state.Database, member *state.Member) error {
	dir := filepath.Dir(h.Servers.Socket(state.ServerName(d.ID, member)))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	texts := map[string]string{shownFiles.Certificate: "", shownFiles.Key: "", linkFiles.Certificate: "", linkFiles.Key: "", linkFiles.Authorities: ""}
	if own := d.Wanted.Shown; own != nil {
		texts[shownFiles.Certificate], texts[shownFiles.Key] = own.Certificate, own.Key
	}
	if d.Adoption.LinksByTheirs() {
		texts[linkFiles.Certificate], texts[linkFiles.Key] = d.Adoption.TLS.Own.Certificate, d.Adoption.TLS.Own.Key
	}
	if d.Adoption != nil && d.Adoption.TLS != nil && d.Adoption.TLS.Links {
		// With ours, too: members go over to their machines' certificates one after the other.
		texts[linkFiles.Authorities] = strings.TrimSpace(d.Adoption.TLS.Authorities) + "\n" + s.Cluster.Authority.Certificate
	}
	for name, text := range texts {
		path := filepath.Join(dir, name)
		old, err := os.ReadFile(path)
		switch {
		case err != nil && !errors.Is(err, fs.ErrNotExist):
			return err
		case text == string(old): // or there is none, and none is needed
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

// Trust is how far a machine is with the authorities of the state.
type Trust struct {
	Trusted string `json:"trusted"` // digest of the certificates
	Signer  string `json:"signer"`  // digest of that by which the machine's certificate is
	For     int64  `json:"for"`     // seconds since that has changed
}

// FollowAuthority has the machine trust whom a state says, and show a certificate that the others trust. If that is news connect has its own
// connections use it.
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
	now.For = time.Now().Unix()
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

// Trusts returns how far the machine is.
func (h *Host) Trusts() Trust {
	now := h.trust.Load()
	if now == nil {
		return Trust{}
	}
	return Trust{now.Trusted, now.Signer, time.Now().Unix() - now.For}
}

// Certificate returns what the machine shows, nil before it is in a cluster.
func (h *Host) Certificate() *tls.Certificate { return h.pair.Load() }

// Certify makes the machine's certificate if it needs one.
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
	// Servers read files.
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
