package peer

import (
	"errors"
	"net"
	"net/netip"
	"strings"
	"unicode"
)

// This file decides which peers are admitted. A peer on the same machine needs no authentication
// unless a secret is set or TLS is required. A peer on another machine needs the secret or TLS, or
// both if both are configured.
//
// There is one exception, for upgrades from releases that cannot authenticate. While such nodes may
// still be members (Options.Earlier), an unauthenticated peer that presents this cluster's ID is
// admitted with a warning. If TLS is required, only a node of such a release gets this exception.

// Reasons for refusing a peer. Both ends log them, so their wording must make sense at either end.
var (
	errUnproven = errors.New("nodes on different machines must authenticate each other: set " +
		"masterauth to the same secret on all nodes, or tls-cluster yes")
	errWrongSecret = errors.New("wrong secret: masterauth differs between the two nodes")
	errNoSecret    = errors.New("authentication failed: masterauth is set on the accepting node but " +
		"not on the connecting node: set the same secret on all nodes")
	errOneSecret = errors.New("masterauth is set on the connecting node but not on the accepting node: set the same secret on all nodes")
	errPlain     = errors.New("TLS is required: tls-cluster is yes on the accepting node, so the " +
		"connecting node needs tls-cert-file, tls-key-file and tls-ca-cert-file")
	errOld = errors.New("authentication failed: masterauth is set on one node, but the other " +
		"runs a release before 0.3.0, which cannot authenticate with it")
)

// askedForTLS is the error for a plaintext connection to a node that requires TLS.
type askedForTLS struct{ RemoteError }

// proof records how the other end of a connection has authenticated.
type proof struct {
	near   bool // it is on this machine
	secure bool // it has presented a member's TLS certificate
	key    Key  // the key that it has proved to know; zero if no secret was used
	old    bool // it runs a release before 0.3.0, which cannot authenticate
}

// protected reports whether the peer is local or authenticated, so that an arbitrary remote host
// could not be impersonating it.
func (p proof) protected() bool { return p.near || p.secure || !p.key.None() }

// admit returns an error if a peer's authentication is insufficient. It applies to both accepted
// and dialed connections. The caller must already have checked the secret.
func (m *Mux) admit(p proof, node, cluster string, addr net.Addr) error {
	lacking := error(nil)
	switch {
	case !p.protected():
		lacking = errUnproven
	case !p.secure && m.wantsTLS():
		lacking = errPlain
	}
	if lacking == nil {
		return nil
	}
	ours := m.cluster()
	if !m.opts.Earlier() || cluster == "" || ours != cluster || !p.old && m.wantsTLS() {
		return lacking
	}
	m.refusals.note("admitted an unauthenticated node, because earlier releases cannot authenticate: anyone could impersonate it until this is set",
		addr, node, lacking)
	return nil
}

// keyMismatchError explains why the two ends have no key in common.
func keyMismatchError(keys []Key, offers [][proofSize]byte) error {
	theirs, ours := false, false
	for _, o := range offers {
		theirs = theirs || o != [proofSize]byte{}
	}
	for _, k := range keys {
		ours = ours || !k.None()
	}
	switch {
	case !theirs:
		return errNoSecret
	case !ours:
		return errOneSecret
	}
	return errWrongSecret
}

// OnThisMachine reports whether the other end of a connection is on this machine: it has a loopback
// address, or the same IP address as this end.
func OnThisMachine(c net.Conn) bool {
	remote := c.RemoteAddr()
	theirs, err := netip.ParseAddrPort(remote.String())
	if err != nil { // a pipe, or a simulated network whose hosts have names
		return !strings.HasPrefix(remote.Network(), "tcp")
	}
	if theirs.Addr().Unmap().IsLoopback() {
		return true
	}
	ours, err := netip.ParseAddrPort(c.LocalAddr().String())
	return err == nil && ours.Addr().Unmap() == theirs.Addr().Unmap()
}

// printable replaces unprintable characters in text from a peer, so that it is safe to log.
func printable(s string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return '?'
		}
		return r
	}, s)
}
