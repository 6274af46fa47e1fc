package peer

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
)

// This file implements mutual challenge-response authentication with the shared secret. After both
// ends have exchanged hellos with their IDs and nonces (handshake.go), the dialer sends
//
//	u8 number of keys, then 32 bytes for each: its proof, or zeros for no secret
//
// The acceptor reads nothing more until it has verified them, and answers
//
//	u8 status, u8 index of the chosen key, 32 bytes proof with it, cluster ID, reason for refusal
//
// A proof is an HMAC-SHA256 with a key of the Keyring. It covers the sender's role and the
// handshake transcript: nonces, IDs, purpose, and the TLS channel binding, if any. It therefore
// cannot be replayed on another connection, in the other direction or for another purpose. The
// dialer goes first, so that merely connecting yields no proof for a dictionary attack. The
// acceptor reveals its cluster ID only to peers that pass authentication.
//
// A node has several keys while the secret is being rotated, and the first is its current one. The
// zero Key stands for no secret. The type proof is not such an HMAC: it records how the other end
// of a connection has authenticated, so that Mux.admit can decide whether that suffices.
//
// The secret only authenticates the handshake. Protecting later traffic from tampering requires
// TLS.
//
// Per-node signing keys would have to be distributed to every node. A password-authenticated key
// exchange would prevent dictionary attacks by eavesdroppers, but the standard library has none.

// Each proof covers its sender's role, which prevents reflection attacks.
const (
	roleDialler  = "dialler"
	roleAcceptor = "acceptor"
)

// proofSize is the length of a proof.
const proofSize = sha256.Size

// handshakeTranscript returns both hellos in the order in which they were sent, and the TLS channel
// binding. Every variable field is length-prefixed.
func handshakeTranscript(dialler, acceptor hello, binding []byte) []byte {
	b := acceptor.append(dialler.append(nil))
	return appendField(b, string(binding))
}

// prove returns the HMAC of a role and a transcript, or zeros for the zero Key.
func (k Key) prove(role string, transcript []byte) (p [proofSize]byte) {
	if k.None() {
		return p
	}
	h := hmac.New(sha256.New, k[:])
	h.Write(appendField(nil, role))
	h.Write(transcript)
	h.Sum(p[:0])
	return p
}

// appendOffers appends the dialling end's proofs.
func appendOffers(dst []byte, keys []Key, transcript []byte) []byte {
	dst = append(dst, byte(len(keys)))
	for _, k := range keys {
		p := k.prove(roleDialler, transcript)
		dst = append(dst, p[:]...)
	}
	return dst
}

// readOffers reads what appendOffers has written.
func readOffers(r io.Reader) ([][proofSize]byte, error) {
	var n [1]byte
	if _, err := io.ReadFull(r, n[:]); err != nil {
		return nil, cutShort(err)
	}
	if n[0] == 0 || n[0] > MaxKeys {
		return nil, fmt.Errorf("%w: %d proofs", ErrProtocol, n[0])
	}
	offers := make([][proofSize]byte, n[0])
	for i := range offers {
		if _, err := io.ReadFull(r, offers[i][:]); err != nil {
			return nil, cutShort(err)
		}
	}
	return offers, nil
}

// match finds a key that both ends know, and returns its indexes in keys and in offers. It prefers
// a key that is current at both ends, then any other secret, and last the zero Key.
func match(keys []Key, offers [][proofSize]byte, transcript []byte) (here, there int, ok bool) {
	none := false
	secret := false
	for i, k := range keys {
		want := k.prove(roleDialler, transcript)
		for j := range offers {
			if subtle.ConstantTimeCompare(want[:], offers[j][:]) != 1 {
				continue
			}
			switch {
			case i == 0 && j == 0:
				return 0, 0, true
			case !k.None() && !secret:
				here, there, secret = i, j, true
			case k.None() && !secret && !none:
				here, there, none = i, j, true
			}
		}
	}
	return here, there, secret || none
}

// verdict is the accepting end's answer to the proofs.
type verdict struct {
	status  byte
	key     byte // index of the chosen key among the dialer's offers
	proof   [proofSize]byte
	cluster string
	reason  string
}

func (v verdict) append(dst []byte) []byte {
	dst = append(dst, v.status, v.key)
	dst = append(dst, v.proof[:]...)
	return appendField(appendField(dst, v.cluster), v.reason)
}

func readVerdict(r io.Reader) (v verdict, err error) {
	var head [2 + proofSize]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return v, cutShort(err)
	}
	v.status, v.key, v.proof = head[0], head[1], [proofSize]byte(head[2:])
	if v.cluster, err = readField(r); err != nil {
		return v, err
	}
	if v.cluster != "" && !validName(v.cluster) {
		return v, fmt.Errorf("%w: malformed cluster id", ErrProtocol)
	}
	v.reason, err = readField(r)
	return v, err
}

// acceptorTranscript returns what the acceptor's proof covers: the transcript and its cluster ID.
func acceptorTranscript(transcript []byte, cluster string) []byte {
	return appendField(transcript, cluster)
}

// greet runs the dialer's side of the handshake. p holds what the peer's address and TLS have
// already established.
func (m *Mux) greet(conn net.Conn, purpose byte, p proof, binding []byte) (dialled, error) {
	d := dialled{sent: m.cluster(), proof: p}
	ours := hello{code: purpose, cluster: d.sent, node: *m.nodeID.Load(), last: withNonce(m.addr)}
	if _, err := conn.Write(ours.append(nil)); err != nil {
		return d, err
	}
	var err error
	if d.hello, err = readHello(conn); err != nil {
		return d, err
	}
	switch {
	case d.code == statusCluster:
		return d, clusterError(d.sent, d.cluster)
	case d.code == statusTLS:
		return d, &askedForTLS{RemoteError{Msg: "refused: " + printable(d.last), Refused: true}}
	case d.code != statusOK:
		return d, &RemoteError{Msg: "refused: " + printable(d.last), Refused: true}
	case d.node == "":
		return d, fmt.Errorf("%w: no node id", ErrProtocol)
	}
	keys := m.opts.Keys.Keys()
	if d.proves() {
		err = m.exchangeProofs(conn, &d, keys, handshakeTranscript(ours, d.hello, binding))
	} else {
		d.proof.old = true
		if !slices.Contains(keys, Key{}) {
			err = errOld
		}
	}
	if err == nil && clustersDiffer(d.sent, d.cluster) {
		err = clusterError(d.sent, d.cluster)
	}
	if err == nil {
		err = m.admit(d.proof, d.node, d.cluster, conn.RemoteAddr())
	}
	return d, err
}

// exchangeProofs sends the dialer's proofs and verifies the acceptor's.
func (m *Mux) exchangeProofs(conn net.Conn, d *dialled, keys []Key, transcript []byte) error {
	if _, err := conn.Write(appendOffers(nil, keys, transcript)); err != nil {
		return err
	}
	v, err := readVerdict(conn)
	switch {
	case err != nil:
		return err
	case v.status == statusCluster:
		return clusterError(d.sent, v.cluster)
	case v.status != statusOK:
		return &RemoteError{Msg: "refused: " + printable(v.reason), Refused: true}
	case int(v.key) >= len(keys):
		return fmt.Errorf("%w: proof by key %d", ErrProtocol, v.key)
	}
	d.cluster = v.cluster
	d.proof.key = keys[v.key]
	if want := d.proof.key.prove(roleAcceptor, acceptorTranscript(transcript, v.cluster)); subtle.ConstantTimeCompare(want[:], v.proof[:]) != 1 {
		return errWrongSecret
	}
	return nil
}

// visitor describes the peer of an accepted connection.
type visitor struct {
	hello
	proof proof
}

// welcome runs the acceptor's side of the handshake, and reads the hello from first. p holds what
// the peer's address and TLS have already established. flaw is the error from verifying its
// certificate, or nil.
func (m *Mux) welcome(conn net.Conn, first io.Reader, p proof, binding []byte, flaw error) (visitor, error) {
	v := visitor{proof: p}
	var err error
	if v.hello, err = readHello(first); err != nil {
		return v, err
	}
	ours := hello{code: statusRefused, node: *m.nodeID.Load()}
	switch {
	case v.code == purposeRefusal:
		return v, fmt.Errorf("it refuses this node: %s", printable(v.last))
	case flaw != nil:
		err = flaw
	case v.code != purposeMux && v.code != purposeSnapshot && v.code != purposeStream:
		err = fmt.Errorf("%w: unknown purpose %d of a connection", ErrProtocol, v.code)
	case v.node == "":
		err = fmt.Errorf("%w: no node id", ErrProtocol)
	case !v.proves():
		err = m.acceptLegacy(conn, &v, ours)
		return v, err
	case !p.secure && m.wantsTLS():
		ours.code, err = statusTLS, errPlain
	}
	if err != nil {
		ours.last = err.Error()
		_, werr := conn.Write(ours.append(nil))
		return v, errors.Join(err, werr)
	}
	ours.code, ours.last = statusOK, withNonce("")
	if _, err := conn.Write(ours.append(nil)); err != nil {
		return v, err
	}
	offers, err := readOffers(conn)
	if err != nil {
		return v, err
	}
	answer, err := m.verifyOffers(&v, offers, handshakeTranscript(v.hello, ours, binding), conn.RemoteAddr())
	if err != nil && answer.status == statusOK {
		answer = verdict{status: statusRefused, reason: err.Error()}
	}
	_, werr := conn.Write(answer.append(nil))
	return v, errors.Join(err, werr)
}

// verifyOffers checks the dialer's proofs and returns the answer to them.
func (m *Mux) verifyOffers(v *visitor, offers [][proofSize]byte, transcript []byte, from net.Addr) (verdict, error) {
	keys := m.opts.Keys.Keys()
	here, there, ok := match(keys, offers, transcript)
	if !ok {
		return verdict{}, keyMismatchError(keys, offers)
	}
	v.proof.key = keys[here]
	ours := m.cluster()
	if err := m.admit(v.proof, v.node, v.cluster, from); err != nil {
		return verdict{}, err
	}
	if clustersDiffer(ours, v.cluster) {
		return verdict{status: statusCluster, cluster: ours}, clusterError(ours, v.cluster)
	}
	return verdict{key: byte(there), cluster: ours, proof: v.proof.key.prove(roleAcceptor, acceptorTranscript(transcript, ours))}, nil
}

// acceptLegacy admits or refuses a node of a release before 0.3.0, which cannot authenticate.
func (m *Mux) acceptLegacy(conn net.Conn, v *visitor, ours hello) error {
	v.proof.old = true
	why := errOld
	if slices.Contains(m.opts.Keys.Keys(), Key{}) {
		why = m.admit(v.proof, v.node, v.cluster, conn.RemoteAddr())
	}
	if why == nil {
		ours.code, ours.cluster = statusOK, m.cluster()
		if clustersDiffer(ours.cluster, v.cluster) {
			ours.code, why = statusCluster, clusterError(ours.cluster, v.cluster)
		}
	} else {
		ours.last = why.Error()
	}
	_, werr := conn.Write(ours.append(nil))
	return errors.Join(why, werr)
}

func clusterError(ours, theirs string) error {
	return fmt.Errorf("%w: ours %q, theirs %q", ErrCluster, ours, theirs)
}
