package peer

import (
	"context"
	"errors"
	"net"

	"github.com/quorate/quorate/internal/panics"
	"github.com/quorate/quorate/store/fault"
)

// A request that causes a panic gets no answer, and its connection is closed. The sender then sees
// ErrConnectionLost without ErrNotDelivered, so it knows that the request may have run and does not
// retry a write. An error frame would not do: callers take some handler errors to mean that nothing
// was executed. Package panics decides whether the process can continue.

// errPanicked makes the caller close the connection.
var errPanicked = errors.New("peer: the request caused a panic")

// identifyGuarded is identify, with a panic as an error.
func (m *Mux) identifyGuarded(raw net.Conn) (conn net.Conn, v visitor, err error) {
	if !panics.Guard("peer", raw.RemoteAddr().String(), func() { conn, v, err = m.identify(raw) }) {
		return raw, visitor{}, errPanicked
	}
	return conn, v, err
}

// handleGuarded is handle, with a panic as an error. It covers inline handlers and Raft frames.
func (s *incoming) handleGuarded(f frame) (err error) {
	if !panics.Guard("peer", s.node, func() { err = s.handle(f) }) {
		return errPanicked
	}
	return err
}

// callGuarded calls a service's handler, with a panic as an error.
func (s *incoming) callGuarded(ctx context.Context, h Handler, req []byte) (resp []byte, err error) {
	if !panics.Guard("peer", s.node, func() {
		resp, err = h(ctx, s.node, req)
		fault.Panic(fault.PeerRequest, req)
	}) {
		return nil, errPanicked
	}
	return resp, err
}
