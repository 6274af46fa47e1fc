package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"runtime"
	"strconv"
	"time"

	"github.com/quorate/quorate/test/wire"
)

var leadingShard = regexp.MustCompile(`(?m)^group[1-9]\d*:state=leader,serving=true,.*\blast=(\d+),.*\bused_memory=(\d+)`)

func (t *quorateTarget) leader(ctx context.Context) (s leaderStatus, err error) {
	for i, addr := range t.cluster.Addrs() {
		if !t.cluster.Node(i).Running() {
			continue
		}
		r, err := wire.Once(ctx, addr, dialTimeout, "INFO", "quorate")
		if err != nil {
			return s, err
		}
		if m := leadingShard.FindStringSubmatch(string(r.Str)); m != nil {
			s.addr = addr
			_, err = fmt.Sscan(m[1]+" "+m[2], &s.logIndex, &s.usedMemory)
			return s, err
		}
	}
	return s, errors.New("no node is the primary")
}

func (t *quorateTarget) settled(ctx context.Context, leader string) error {
	return t.cluster.Settled(ctx, map[int]string{0: leader})
}

func (t *quorateTarget) leaseClient(conn net.Conn, _ string) (leaseClient, error) {
	return &quorateLeases{conn: conn, br: bufio.NewReader(conn)}, nil
}

type quorateLeases struct {
	conn net.Conn
	br   *bufio.Reader
	out  []byte
}

// lockNumber is the number of the lease that serves as the shared lock.
const lockNumber = -1

func (l lease) key() string { return "lease:" + strconv.Itoa(l.number) }

// do returns a one-line reply, which is valid until the next call.
func (c *quorateLeases) do(args ...string) ([]byte, error) {
	c.out = wire.AppendCommand(c.out[:0], args...)
	if _, err := c.conn.Write(c.out); err != nil {
		return nil, err
	}
	runtime.Gosched() // as respClient does, so that the results are comparable
	line, err := c.br.ReadSlice('\n')
	return bytes.TrimSpace(line), err
}

func (c *quorateLeases) grant(number int, ttl time.Duration) (lease, error) {
	return c.acquire(number, ttl)
}

func (c *quorateLeases) acquire(number int, ttl time.Duration, options ...string) (lease, error) {
	l := lease{number: number}
	args := []string{"LEASE", "ACQUIRE", l.key(), "10.0.0.7:80", strconv.FormatInt(ttl.Milliseconds(), 10)}
	reply, err := c.do(append(args, options...)...)
	if err != nil {
		return l, err
	}
	if l.token, err = strconv.ParseUint(string(bytes.TrimPrefix(reply, []byte(":"))), 10, 64); err != nil {
		return l, fmt.Errorf("LEASE ACQUIRE %s replied %q", l.key(), reply)
	}
	return l, nil
}

func (c *quorateLeases) renew(l lease) (bool, error) {
	reply, err := c.do("LEASE", "RENEW", l.key(), strconv.FormatUint(l.token, 10))
	renewed := string(reply) == "+OK"
	if err == nil && !renewed && !bytes.HasPrefix(reply, []byte("-LEASELOST")) {
		err = fmt.Errorf("LEASE RENEW %s replied %q", l.key(), reply)
	}
	return renewed, err
}

func (c *quorateLeases) revoke(l lease) error {
	reply, err := c.do("LEASE", "RELEASE", l.key(), strconv.FormatUint(l.token, 10))
	if err == nil && string(reply) != ":1" {
		err = fmt.Errorf("LEASE RELEASE %s replied %q", l.key(), reply)
	}
	return err
}

func (c *quorateLeases) lock(_ lease, ttl time.Duration) (func() error, error) {
	l, err := c.acquire(lockNumber, ttl, "WAIT", "0")
	return func() error { return c.revoke(l) }, err
}
