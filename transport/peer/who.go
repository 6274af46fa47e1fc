package peer

import (
	"context"
	"errors"
	"net"
)

// Who returns the ID of the node that listens at a peer address, for tools that check whether a
// node is running. It needs neither the secret nor a certificate, because a node sends its ID
// before authentication, even when it refuses a plaintext connection. The result is therefore
// unauthenticated. self is the ID under which the node logs the connection.
func Who(ctx context.Context, network Network, addr, self string) (id string, err error) {
	conn, err := network.Dial(ctx, addr)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, ignoreClosed(conn.Close())) }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // unblocks the I/O below
	if _, err := conn.Write(hello{code: purposeMux, node: self, last: withNonce("")}.append(nil)); err != nil {
		return "", err
	}
	h, err := readHello(conn)
	if err != nil {
		return "", err
	}
	return h.node, nil
}

// ignoreClosed drops the error of a connection that is closed already.
func ignoreClosed(err error) error {
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}
