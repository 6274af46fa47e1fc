package routing

import (
	"context"
	"encoding/binary"
	"errors"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/transport/peer"
)

// This file checks whether clients can use this node, for the HTTP probe /health and for other
// regions that connect to it. A node may accept connections although it reaches no primary.

var errNoPrimary = errors.New("this node cannot reach the primary of any shard")

// CheckServes returns nil if this node can serve, forward or redirect the commands of at least one
// shard. It checks the primaries that commands would use: a local one must confirm its majority, and a
// remote one must respond.
func (rt *Router) CheckServes(ctx context.Context) error {
	m := rt.n.Map()
	ids := m.GroupIDs()
	if !rt.n.Clustered() {
		ids = []uint32{core.PlainGroup}
	}
	serves, asked := make(chan bool, len(ids)), map[string]bool{}
	checks := 0
	for _, id := range ids {
		ranges := m.RangesOf(id)
		if len(ranges) == 0 && rt.n.Sharded() {
			continue
		}
		if g := rt.n.Groups()[id]; g != nil && g.Serving() != 0 {
			checks++
			go func() { serves <- g.Confirm() == nil }() // Confirm has a timeout.
			continue
		}
		var to *slots.Node
		if rt.n.ClusterMode() {
			to = rt.leaderElsewhere(ranges[0].First)
		} else {
			to = rt.forwarder.Of(id).Leader()
		}
		if to == nil || asked[to.ID] || len(asked) == core.SampleSize {
			continue
		}
		asked[to.ID] = true
		checks++
		rt.n.Mux.Go(to.ID, to.PeerAddr(), core.SvcLeading, binary.BigEndian.AppendUint32(nil, id), 0, func(b []byte, err error) {
			serves <- len(b) == 1 && b[0] == 1 || errors.As(err, new(*peer.RemoteError)) // Early releases lack the service.
		})
	}
	for ; checks > 0 && ctx.Err() == nil; checks-- {
		select {
		case ok := <-serves:
			if ok {
				return nil
			}
		case <-ctx.Done():
		}
	}
	return errNoPrimary
}
