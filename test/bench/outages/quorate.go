//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// quorate is the driver for Quorate in plain mode, in which nodes forward writes as etcd's do.
type quorate struct{ shards int }

func (quorate) binary() (string, error) {
	if os.Getenv("QUORATE_BIN") == "" {
		return "", errors.New("set QUORATE_BIN to the server's path")
	}
	return harness.Binary()
}

func (q quorate) args(addrs []string, i int, dir string, _ fault) []string {
	return append(harness.Quorate{Plain: true}.Args(addrs, i, dir),
		"--quorate-initial-groups", strconv.Itoa(q.shards))
}

func (quorate) open(_ context.Context, conn net.Conn) (session, error) {
	return respSession{wire.NewConn(conn, time.Hour)}, nil // client enforces the real timeout.
}

// shardWithKeys matches the INFO line of a shard that is not empty.
var shardWithKeys = regexp.MustCompile(`group[1-9]\d*:.*,keys=[1-9]`)

func (q quorate) isPrimary(ctx context.Context, addr string) (bool, error) {
	r, err := wire.Once(ctx, addr, requestTimeout, "INFO", "everything")
	if err != nil {
		return false, err
	}
	info := string(r.Str)
	if n := len(shardWithKeys.FindAllString(info, -1)); n != q.shards {
		return false, fmt.Errorf("the probes have reached %d of %d shards at %s", n, q.shards, addr)
	}
	if !strings.Contains(info, "cluster_complete:yes") {
		return false, fmt.Errorf("%s does not report cluster_complete", addr)
	}
	return strings.Contains(info, "group1:state=leader"), nil
}

// respSession is a session in the Redis protocol.
type respSession struct{ *wire.Conn }

func (s respSession) put(key string, value []byte) error {
	_, err := s.call("SET", key, string(value))
	return err
}

func (s respSession) get(key string) ([]byte, error) { return s.call("GET", key) }

// call sends a command, and converts an error reply to an error.
func (s respSession) call(args ...string) ([]byte, error) {
	r, err := s.Do(args...)
	if err == nil && r.IsError() {
		err = errors.New(string(r.Str))
	}
	return r.Raw, err
}
