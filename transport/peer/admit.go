package peer

import (
	"errors"
	"net"
	"net/netip"
	"strings"
	"unicode"
)

// Who is let in. A node of this machine needs no proof unless there is a secret. From elsewhere it takes a secret or
// TLS, or both where both are set. There is one exception, for clusters that come from releases whose nodes
// couldn't prove anything: until all nodes can, one that names the same cluster is let in, with a warning.

// The reasons for refusals. They are read at both ends, so they don't say "here" and "there".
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

// askedForTLS is the error of a plain connection to a node that asks for TLS.
type askedForTLS struct{ RemoteError }

// proof is what one end of a connection knows of the other.
type proof struct {
	near   bool // it is on this machine
	secure bool // it has shown a member's certificate
	key    Key  // it has proved to know this one; none: no secret was asked for
	old    bool // it runs a release that can't prove anything
}

// protected says whether strangers could not have done the same.
func (p proof) protected() bool { return p.near || p.secure || !p.key.None() }

// admit decides whether a node is let in, or dialled, by what it has proved.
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

// whyNoMatch says why two ends know no key together.
func whyNoMatch(keys []Key, offers [][proofSize]byte) error {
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

// OnThisMachine reports whether the other end of a connection is on this machine: at a loopback address, or at
// the very address that this end has.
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

// printable returns what another end has sent so that it can stand in a log.
func printable(s string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return '?'
		}
		return r
	}, s)
}
