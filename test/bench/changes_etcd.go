package main

// Field numbers, from etcd's rpc.proto:
//
//	WatchRequest        create_request = 1
//	WatchCreateRequest  key = 1, range_end = 2
//	WatchResponse       events = 11

import (
	"context"
	"errors"
)

// capture does nothing, because etcd always records changes.
func (t *etcdTarget) capture(context.Context, string) (func() error, error) {
	return func() error { return nil }, nil
}

func (t *etcdTarget) readers(ctx context.Context, prefix string, n int) (all []changeReader, err error) {
	addr, err := t.findLeader(ctx)
	if err != nil {
		return nil, err
	}
	end := []byte(prefix)
	end[len(end)-1]++
	create := appendProtoBytes(appendProtoBytes(nil, 1, prefix), 2, string(end))
	for range n {
		conn, err := dialUntilDone(ctx, t.cluster, addr)
		if err != nil {
			return nil, err
		}
		g, err := newGRPCConn(conn, addr)
		if err != nil {
			return nil, err
		}
		stream := g.open(methodWatch)
		if _, err := g.exchange(stream, appendProtoBytes(nil, 1, string(create))); err != nil {
			return nil, err
		}
		all = append(all, func() (int, error) { return receiveEvents(g, stream) })
	}
	return all, nil
}

func receiveEvents(g *grpcConn, stream uint32) (events int, err error) {
	reply, err := g.receive(stream)
	for number := range protoFields(reply) {
		if number == 11 {
			events++
		}
	}
	if err == nil && events == 0 {
		err = errors.New("a watch response has no events")
	}
	return events, err
}
