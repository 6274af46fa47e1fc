//go:build linux

package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"strconv"
	"strings"

	"github.com/quorate/quorate/test/harness"
)

// etcd is the driver for etcd.
type etcd struct{}

func (etcd) binary() (string, error) {
	path, err := exec.LookPath("etcd")
	if err != nil {
		return "", fmt.Errorf("%w: install etcd", err)
	}
	return path, nil
}

func (etcd) args(addrs []string, i int, dir string, f fault) []string {
	peer := func(i int) string { return "http://" + net.JoinHostPort(harness.Host(addrs[i]), "2380") }
	var members []string
	for k := range addrs {
		members = append(members, fmt.Sprintf("n%d=%s", k, peer(k)))
	}
	args := []string{"--name", fmt.Sprint("n", i), "--data-dir", dir,
		"--listen-client-urls", "http://" + addrs[i], "--advertise-client-urls", "http://" + addrs[i],
		"--listen-peer-urls", peer(i), "--initial-advertise-peer-urls", peer(i),
		"--initial-cluster", strings.Join(members, ",")}
	if f.largeValue {
		args = append(args, "--max-request-bytes", strconv.Itoa(2*largeBytes))
	}
	return args
}

func (etcd) open(ctx context.Context, conn net.Conn) (session, error) {
	t := &http.Transport{
		Protocols:   new(http.Protocols),
		DialContext: func(context.Context, string, string) (net.Conn, error) { return conn, nil },
	}
	t.Protocols.SetUnencryptedHTTP2(true)
	addr := conn.RemoteAddr().String()
	c, err := t.NewClientConn(ctx, "http", addr)
	return grpcSession{c, addr}, err
}

func (etcd) isPrimary(ctx context.Context, addr string) (bool, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/metrics", nil)
	if err != nil {
		return false, err
	}
	c := http.Client{Timeout: requestTimeout, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := c.Do(req)
	if err != nil {
		return false, err
	}
	page, err := io.ReadAll(resp.Body)
	return bytes.Contains(page, []byte("\netcd_server_is_leader 1")), errors.Join(err, resp.Body.Close())
}

// grpcSession is a session with etcd's KV service. Source: etcd's rpc.proto.
type grpcSession struct {
	*http.ClientConn
	addr string
}

func (s grpcSession) put(key string, value []byte) error {
	_, err := s.call("Put", []byte(key), value)
	return err
}

func (s grpcSession) get(key string) ([]byte, error) { return s.call("Range", []byte(key)) }

// call sends a request whose protobuf fields are byte strings, numbered from 1.
func (s grpcSession) call(method string, fields ...[]byte) ([]byte, error) {
	message := make([]byte, 5) // gRPC's compression flag and length
	for i, field := range fields {
		message = binary.AppendUvarint(append(message, byte(i+1)<<3|2), uint64(len(field)))
		message = append(message, field...)
	}
	binary.BigEndian.PutUint32(message[1:], uint32(len(message)-5))
	url := "http://" + s.addr + "/etcdserverpb.KV/" + method
	req, err := http.NewRequest(http.MethodPost, url, bytes.NewReader(message))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/grpc")
	req.Header.Set("TE", "trailers")
	resp, err := s.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	reply, err := io.ReadAll(resp.Body)
	if err == nil && resp.Trailer.Get("Grpc-Status") != "0" {
		err = errors.New(cmp.Or(resp.Trailer.Get("Grpc-Message"), resp.Header.Get("Grpc-Message"), resp.Status))
	}
	return reply, errors.Join(err, resp.Body.Close())
}
