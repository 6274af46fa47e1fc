package place

import (
	"crypto/ed25519"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"
)

// This file verifies the identity of an SFTP backup server against OpenSSH's known_hosts files. A
// server can have several host keys and certificates, but presents only one, so the client must
// negotiate a type that those files can verify.

// knownHost is what the known_hosts files say about one server. The library verifies keys and
// certificates, but leaves it to its caller to ask the server for the right kind.
type knownHost struct {
	check  ssh.HostKeyCallback
	files  []string
	addr   string
	keys   []knownhosts.KnownKey // of the server itself
	cas    []knownhosts.KnownKey // from @cert-authority lines
	caAddr string                // the address that those lines match
}

// loadKnownHost reads the entries for a server, whose address is HOST:PORT.
func loadKnownHost(files []string, addr string) (*knownHost, error) {
	check, err := knownhosts.New(files...)
	if err != nil {
		return nil, fmt.Errorf("known hosts: %w", err)
	}
	h := &knownHost{check: check, files: files, addr: addr, caAddr: addr}
	if h.keys, h.cas, err = h.entries(addr); err != nil || len(h.keys)+len(h.cas) > 0 {
		return h, err
	}
	// Like OpenSSH, accept a CA whose host pattern has no port for a server on any port.
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	h.caAddr = net.JoinHostPort(host, "22")
	_, h.cas, err = h.entries(h.caAddr)
	return h, err
}

// entries returns the host keys and the CAs that match an address. The library reveals them only in
// the error for a wrong key, and without their markers.
func (h *knownHost) entries(addr string) (keys, cas []knownhosts.KnownKey, err error) {
	wrong, err := ssh.NewPublicKey(make(ed25519.PublicKey, ed25519.PublicKeySize))
	if err != nil {
		return nil, nil, err
	}
	var mismatch *knownhosts.KeyError
	if !errors.As(h.check(addr, &net.TCPAddr{}, wrong), &mismatch) {
		return nil, nil, nil
	}
	for _, k := range mismatch.Want {
		text, err := os.ReadFile(k.Filename)
		if err != nil {
			return nil, nil, fmt.Errorf("known hosts: %w", err)
		}
		lines := strings.Split(string(text), "\n")
		if k.Line <= len(lines) && strings.HasPrefix(strings.TrimSpace(lines[k.Line-1]), "@cert-authority") {
			cas = append(cas, k)
		} else {
			keys = append(keys, k)
		}
	}
	return keys, cas, nil
}

// algorithms returns the host key algorithms to offer, best first, or nil for the library's default.
func (h *knownHost) algorithms() []string {
	var plain []string
	for _, k := range h.keys {
		if k.Key.Type() == ssh.KeyAlgoRSA {
			plain = append(plain, ssh.KeyAlgoRSASHA512, ssh.KeyAlgoRSASHA256)
		}
		plain = append(plain, k.Key.Type())
	}
	if len(h.cas) == 0 {
		return plain
	}
	// A certificate for a known type of key comes first, because either entry can verify it. Unknown
	// types of plain key come last, so that a server without a certificate gets a clear error.
	var preferred, certificates, others []string
	for _, name := range ssh.SupportedAlgorithms().HostKeys {
		base, isCertificate := strings.CutSuffix(name, "-cert-v01@openssh.com")
		switch known := slices.Contains(plain, base); {
		case isCertificate && known:
			preferred = append(preferred, name)
		case isCertificate:
			certificates = append(certificates, name)
		case !known:
			others = append(others, name)
		}
	}
	return slices.Concat(preferred, plain, certificates, others)
}

// verify is an ssh.HostKeyCallback.
func (h *knownHost) verify(_ string, remote net.Addr, key ssh.PublicKey) error {
	rejected := errors.New("it presents a plain key instead of a certificate")
	if cert, ok := key.(*ssh.Certificate); ok {
		if rejected = h.check(h.caAddr, remote, cert); rejected == nil {
			return nil
		}
		if err := h.check(h.addr, remote, cert.SignatureKey); errors.As(err, new(*knownhosts.RevokedError)) {
			return refusedHost{fmt.Errorf("the CA of the server's host certificate, %s, is revoked in known_hosts", ssh.FingerprintSHA256(cert.SignatureKey))}
		}
		key = cert.Key // like OpenSSH, fall back to the key in the certificate
	}
	err := h.check(h.addr, remote, key)
	switch {
	case !errors.As(err, new(*knownhosts.KeyError)):
		return err
	case len(h.keys) > 0:
		return refusedHost{fmt.Errorf("the server's host key differs from the one in %s, line %d; it is now %s: "+
			"the server was reinstalled, or the connection is being intercepted",
			h.keys[0].Filename, h.keys[0].Line, ssh.FingerprintSHA256(key))}
	case len(h.cas) > 0:
		return refusedHost{fmt.Errorf("cannot verify the server with the CA in %s, line %d: %w. Give the server a valid host certificate, or add its key %s to that file",
			h.cas[0].Filename, h.cas[0].Line, rejected, ssh.FingerprintSHA256(key))}
	}
	files := h.files
	if len(files) == 0 {
		files = []string{inHome("known_hosts")}
	}
	return refusedHost{fmt.Errorf("the server is not in the known hosts (%s) and presents the %s key %s: if that "+
		"key is correct, add it by logging in once with ssh, or with ssh-keyscan",
		strings.Join(files, ", "), key.Type(), ssh.FingerprintSHA256(key))}
}

// refusedHost is the error for a server whose identity cannot be verified.
type refusedHost struct{ error }
