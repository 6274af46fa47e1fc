package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"net"
	"os/exec"
	"strconv"
	"strings"

	"github.com/quorate/quorate/test/harness"
)

// etcdTarget is an etcd cluster, spoken to in gRPC. Clients spread over all
// members, as etcd's own balancer spreads them, or all use the leader.
type etcdTarget struct {
	clustered
	leaderOnly bool
	pool       *keyPool
}

func (t *etcdTarget) Shards() int { return 1 }

// MaxPipeline is 1: the etcd API has no pipelines.
func (t *etcdTarget) MaxPipeline() int { return 1 }

// etcdMaxBytes limits values and transactions, because grpcConn sends each request in one frame.
const etcdMaxBytes = 15 << 10

func (t *etcdTarget) MaxValueBytes() int { return etcdMaxBytes }

func (t *etcdTarget) Dial(ctx context.Context, i int) (client, error) {
	if t.pool == nil {
		t.pool = newKeyPool(func(string) bool { return true })
	}
	addr := t.cluster.Addr(i % t.cluster.Len())
	if t.leaderOnly {
		var err error
		if addr, err = t.findLeader(ctx); err != nil {
			return nil, err
		}
	}
	conn, err := t.cluster.DialLocal(ctx, addr)
	if err != nil {
		return nil, err
	}
	g, err := newGRPCConn(conn, addr)
	if err != nil {
		return nil, err
	}
	return &etcdClient{grpc: g, pool: t.pool}, nil
}

// findLeader asks each running member for its status: the leader's id is its own.
func (t *etcdTarget) findLeader(ctx context.Context) (string, error) {
	for i, addr := range t.cluster.Addrs() {
		if !t.cluster.Node(i).Running() {
			continue
		}
		g, err := dialGRPC(ctx, addr)
		if err != nil {
			return "", err
		}
		reply, err := g.call(methodStatus, nil)
		g.Close()
		if err != nil {
			return "", err
		}
		// StatusResponse: header = 1 (member_id = 2), leader = 4.
		header, _ := protoField(reply, 1)
		_, self := protoField(header, 2)
		if _, leader := protoField(reply, 4); leader == self {
			return addr, nil
		}
	}
	return "", errors.New("no member says that it leads")
}

// etcdKind starts etcd as Debian packages it.
type etcdKind struct{}

func (etcdKind) Binary() (string, error) { return exec.LookPath("etcd") }

func (etcdKind) Args(addrs []string, i int, dir string) []string {
	name := func(i int) string { return "n" + strconv.Itoa(i) }
	peer := func(i int) string {
		port := harness.Port(addrs[i]) + harness.PeerPortOffset
		return "http://" + net.JoinHostPort(harness.Host(addrs[i]), strconv.Itoa(port))
	}
	var initial []string
	for k := range addrs {
		initial = append(initial, name(k)+"="+peer(k))
	}
	url := "http://" + addrs[i]
	return []string{"--name", name(i), "--data-dir", dir, "--logger", "zap", "--log-level", "warn",
		"--listen-client-urls", url, "--advertise-client-urls", url,
		"--listen-peer-urls", peer(i), "--initial-advertise-peer-urls", peer(i),
		"--initial-cluster", strings.Join(initial, ","), "--initial-cluster-state", "new"}
}

// Alive is a connection: etcd opens its client port once it has a quorum, so
// nothing more can be asked of a single member.
func (etcdKind) Alive(ctx context.Context, addr string) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	return conn.Close()
}

func (etcdKind) Form(context.Context, *harness.Cluster) error { return nil }

// Ready is a linearizable read.
func (etcdKind) Ready(ctx context.Context, addr string) error {
	g, err := dialGRPC(ctx, addr)
	if err != nil {
		return err
	}
	defer g.Close()
	_, err = g.call(methodRange, appendProtoBytes(nil, 1, "ready"))
	return err
}

// etcdClient encodes its requests by hand. Source: etcd's rpc.proto:
// PutRequest key = 1, value = 2; RangeRequest key = 1, linearizable unless
// serializable = 7 is set; RangeResponse kvs = 2; TxnRequest success = 2;
// RequestOp request_put = 2.
type etcdClient struct {
	grpc    *grpcConn
	pool    *keyPool
	message []byte
	failure string
}

func (c *etcdClient) Keys() int       { return c.pool.len() }
func (c *etcdClient) Use(d *dataset)  { c.pool = c.pool.forDataset(d) }
func (c *etcdClient) Failure() string { return c.failure }
func (c *etcdClient) Close() error    { return c.grpc.Close() }

func (c *etcdClient) Do(batch []op) (failed int, err error) {
	if len(batch) > 1 && c.encodeTxn(batch) {
		_, err := c.grpc.call(methodTxn, c.message)
		return 0, err
	}
	for _, o := range batch {
		c.message = appendProtoBytes(c.message[:0], 1, string(c.pool.key(o.key)))
		method := methodRange
		if o.write {
			method = methodPut
			c.message = appendProtoBytes(c.message, 2, c.pool.data.value)
		}
		reply, err := c.grpc.call(method, c.message)
		missing := false
		if err == nil && !o.write {
			kv, _ := protoField(reply, 2)
			missing = kv == nil
		}
		switch {
		case errors.Is(err, errRPC):
			failed++
			c.fail(err.Error())
		case err != nil:
			return failed, err
		case missing:
			failed++
			c.fail("no such key")
		}
	}
	return failed, nil
}

// encodeTxn encodes a batch as one transaction, and reports whether the batch has only writes and
// fits in a request. This speeds up fill. Measured batches have only one command.
func (c *etcdClient) encodeTxn(batch []op) bool {
	c.message = c.message[:0]
	for _, o := range batch {
		put := appendProtoBytes(appendProtoBytes(nil, 1, string(c.pool.key(o.key))), 2, c.pool.data.value)
		c.message = appendProtoBytes(c.message, 2, string(appendProtoBytes(nil, 2, string(put))))
		if !o.write || len(c.message) > etcdMaxBytes {
			return false
		}
	}
	return true
}

func (c *etcdClient) fail(text string) {
	if c.failure == "" {
		c.failure = text
	}
}

// appendProtoBytes appends a length-delimited protobuf field.
func appendProtoBytes(dst []byte, field byte, s string) []byte {
	dst = append(dst, field<<3|2)
	dst = binary.AppendUvarint(dst, uint64(len(s)))
	return append(dst, s...)
}

// appendProtoVarint appends an integer protobuf field.
func appendProtoVarint(dst []byte, field byte, v uint64) []byte {
	return binary.AppendUvarint(append(dst, field<<3), v)
}

// protoField returns the first field of that number: the bytes of a
// length-delimited one, or the number of a varint. Absent or malformed: nil, 0.
func protoField(msg []byte, field uint64) ([]byte, uint64) {
	for number, v := range protoFields(msg) {
		if number == field {
			return v.bytes, v.varint
		}
	}
	return nil, 0
}

type protoValue struct {
	bytes  []byte
	varint uint64
}

// protoFields yields the fields of a message with their numbers, up to the first malformed one.
func protoFields(msg []byte) iter.Seq2[uint64, protoValue] {
	return func(yield func(uint64, protoValue) bool) {
		for rest := msg; len(rest) > 0; {
			tag, n := binary.Uvarint(rest)
			if n <= 0 {
				return
			}
			v, m := binary.Uvarint(rest[n:])
			if m <= 0 {
				return
			}
			var value protoValue
			switch rest = rest[n+m:]; {
			case tag&7 == 0:
				value.varint = v
			case tag&7 == 2 && v <= uint64(len(rest)):
				value.bytes, rest = rest[:v:v], rest[v:]
			default:
				return // etcd's replies have no fixed-width fields
			}
			if !yield(tag>>3, value) {
				return
			}
		}
	}
}

var errRPC = fmt.Errorf("the call was refused")
