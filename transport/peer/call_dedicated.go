package peer

import (
	"bytes"
	"context"
	"fmt"
)

// CallApart is like Call, but uses a new connection. The call therefore waits behind no other, and
// delays no other if it gets stuck. Connecting may take DialTimeout even if ctx ends earlier.
func (m *Mux) CallApart(ctx context.Context, nodeID, addr string, id byte, req []byte) ([]byte, error) {
	conn, d, err := m.dial(m.opts.Resolve(nodeID, addr), purposeMux)
	if err != nil {
		return nil, notDelivered(err)
	}
	defer m.drop(conn)
	if d.node != nodeID {
		return nil, notDelivered(fmt.Errorf("%w: %s is %s, want %s", ErrIdentity, addr, d.node, nodeID))
	}
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	const call = 1
	q := request{kind: kindService, service: id, body: req}
	_, err = conn.Write(q.encode(nil, call))
	var f frame
	for fr := newFrameReader(conn, readBuffer, m.opts.MaxFrame); err == nil && f.id != call; {
		f, err = fr.next()
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("%w: %s: %w", ErrConnectionLost, addr, err)
	case f.kind != kindOK:
		return nil, decodeErrorBody(f.body)
	}
	return bytes.Clone(f.body), nil
}
