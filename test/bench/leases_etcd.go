package main

// Field numbers, from etcd's rpc.proto and v3lock.proto:
//
//	Status          response raftIndex = 5
//	LeaseGrant      request TTL = 1; response ID = 2
//	LeaseKeepAlive  request ID = 1; response TTL = 3, which is 0 if the lease has ended
//	LeaseRevoke     request ID = 1
//	Lock            request name = 1, lease = 2; response key = 2
//	Unlock          request key = 1

import (
	"context"
	"net"
	"time"
)

func (t *etcdTarget) leader(ctx context.Context) (s leaderStatus, err error) {
	if s.addr, err = t.findLeader(ctx); err != nil {
		return s, err
	}
	g, err := dialGRPC(ctx, s.addr)
	if err != nil {
		return s, err
	}
	defer g.Close()
	reply, err := g.call(methodStatus, nil)
	_, s.logIndex = protoField(reply, 5)
	return s, err
}

func (t *etcdTarget) settled(context.Context, string) error { return nil }

func (t *etcdTarget) leaseClient(conn net.Conn, addr string) (leaseClient, error) {
	g, err := newGRPCConn(conn, addr)
	return &etcdLeases{grpc: g}, err
}

// etcdLeases sends all renewals on one stream, as etcd's own client does.
type etcdLeases struct {
	grpc      *grpcConn
	keepAlive uint32 // the stream; 0 before the first renewal
	message   []byte
}

func (c *etcdLeases) grant(number int, ttl time.Duration) (lease, error) {
	reply, err := c.grpc.call(methodGrant, appendProtoVarint(nil, 1, uint64(ttl/time.Second)))
	_, id := protoField(reply, 2)
	return lease{number, id}, err
}

func (c *etcdLeases) renew(l lease) (bool, error) {
	if c.keepAlive == 0 {
		c.keepAlive = c.grpc.open(methodKeepAlive)
	}
	c.message = appendProtoVarint(c.message[:0], 1, l.token)
	reply, err := c.grpc.exchange(c.keepAlive, c.message)
	_, ttl := protoField(reply, 3)
	return int64(ttl) > 0, err
}

func (c *etcdLeases) revoke(l lease) error {
	_, err := c.grpc.call(methodRevoke, appendProtoVarint(nil, 1, l.token))
	return err
}

func (c *etcdLeases) lock(session lease, _ time.Duration) (func() error, error) {
	reply, err := c.grpc.call(methodLock, appendProtoVarint(appendProtoBytes(nil, 1, "lock"), 2, session.token))
	key, _ := protoField(reply, 2)
	request := appendProtoBytes(nil, 1, string(key))
	return func() error {
		_, err := c.grpc.call(methodUnlock, request)
		return err
	}, err
}
