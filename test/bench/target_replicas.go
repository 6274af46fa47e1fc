package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
)

// replicasTarget is a cluster with one group whose clients read from the replica of one node each, spread over all nodes, and see
// every acknowledged write. Writes go to the leader.
type replicasTarget struct {
	quorateTarget
	followersOnly bool // no client reads at the leader
}

// Dial implements target.
func (t *replicasTarget) Dial(ctx context.Context, i int) (client, error) {
	leader, err := t.quorateTarget.Dial(ctx, i)
	if err != nil {
		return nil, err
	}
	addrs := t.cluster.Addrs()
	if t.followersOnly {
		addrs = slices.DeleteFunc(addrs, func(addr string) bool { return addr == t.addrs[0] })
	}
	at := addrs[i%len(addrs)]
	if at == t.addrs[0] {
		return leader, nil
	}
	replica, err := t.dialVia(ctx, at, t.pools[0], false, func(c net.Conn) (net.Conn, error) {
		reply := make([]byte, len("+OK\r\n"))
		if _, err := c.Write([]byte("READONLY\r\n")); err != nil {
			return nil, err
		}
		if _, err := c.Read(reply); err != nil || string(reply) != "+OK\r\n" {
			return nil, errors.Join(fmt.Errorf("READONLY: %q", reply), err)
		}
		return c, nil
	})
	if err != nil {
		return nil, errors.Join(err, leader.Close())
	}
	return &splitClient{client: replica, leader: leader}, nil
}

// splitClient reads at one node and writes at another.
type splitClient struct {
	client
	leader client
}

// Use implements client.
func (c *splitClient) Use(d *dataset) {
	c.client.Use(d)
	c.leader.Use(d)
}

// Do implements client.
func (c *splitClient) Do(batch []op) (failed int, err error) {
	if slices.ContainsFunc(batch, func(o op) bool { return o.write }) {
		return c.leader.Do(batch)
	}
	return c.client.Do(batch)
}

// Failure implements client.
func (c *splitClient) Failure() string { return cmp.Or(c.client.Failure(), c.leader.Failure()) }

// Close implements client.
func (c *splitClient) Close() error { return errors.Join(c.client.Close(), c.leader.Close()) }
