package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"slices"
	"strconv"

	"github.com/quorate/quorate/internal/nonblock"
)

// keyPool holds the keys of a dataset that belong to one node. They are encoded in advance, because
// the load generator shares the processors with the servers. The node's clients share the pool.
type keyPool struct {
	bulks  []byte // consecutive bulk strings
	size   int    // of each
	data   *dataset
	mine   func(key string) bool
	others map[int]*keyPool // by value size
}

func (p *keyPool) len() int          { return len(p.bulks) / p.size }
func (p *keyPool) bulk(i int) []byte { return p.bulks[i*p.size : (i+1)*p.size] }

// key returns key i without its encoding.
func (p *keyPool) key(i int) []byte { return p.bulk(i)[len("$16\r\n") : p.size-2] }

// keyName is the name of key i of the key space: 16 bytes, as redis-benchmark's.
func keyName(i int) string { return fmt.Sprintf("key:%012d", i) }

// poolKeys is the largest number of keys in a dataset. Tests lower it.
var poolKeys = keyspace

// newKeyPool returns a pool for the default value size.
func newKeyPool(mine func(key string) bool) *keyPool { return selectKeys(newDataset(valueBytes), mine) }

func selectKeys(d *dataset, mine func(key string) bool) *keyPool {
	p := &keyPool{size: len(appendBulk(nil, d.key(0))), data: d, mine: mine}
	p.others = map[int]*keyPool{len(d.value): p}
	for i := range d.keys {
		if k := d.key(i); mine(k) {
			p.bulks = appendBulk(p.bulks, k)
		}
	}
	return p
}

// forDataset returns the same node's pool for d. It is not safe for concurrent use.
func (p *keyPool) forDataset(d *dataset) *keyPool {
	size := len(d.value)
	if p.others[size] == nil {
		p.others[size] = selectKeys(d, p.mine)
	}
	return p.others[size]
}

func appendBulk(dst []byte, s string) []byte {
	dst = append(dst, '$')
	dst = strconv.AppendInt(dst, int64(len(s)), 10)
	dst = append(dst, '\r', '\n')
	dst = append(dst, s...)
	return append(dst, '\r', '\n')
}

var (
	setHead  = []byte("*3\r\n$3\r\nSET\r\n")
	getHead  = []byte("*2\r\n$3\r\nGET\r\n")
	waitLine = []byte("*3\r\n$4\r\nWAIT\r\n$1\r\n1\r\n$1\r\n0\r\n")
)

// respClient is a connection that keeps nothing of a reply but its kind.
type respClient struct {
	conn    net.Conn
	br      *bufio.Reader
	out     []byte
	sets    []byte // a batch of writes, of which the next differs in its keys alone
	setsLen int    // commands in it
	pool    *keyPool
	wait    bool
	failure string
}

func (c *clustered) dialRESP(ctx context.Context, addr string, pool *keyPool, wait bool) (client, error) {
	return c.dialVia(ctx, addr, pool, wait, func(c net.Conn) (net.Conn, error) { return c, nil })
}

// dialVia is dialRESP with something above the socket.
func (c *clustered) dialVia(ctx context.Context, addr string, pool *keyPool, wait bool, above func(net.Conn) (net.Conn, error)) (client, error) {
	conn, err := c.cluster.DialLocal(ctx, addr)
	if err != nil {
		return nil, err
	}
	if conn, err = above(nonblock.Conn(conn)); err != nil {
		return nil, err
	}
	return &respClient{conn: conn, br: bufio.NewReaderSize(conn, 16<<10), pool: pool, wait: wait}, nil
}

func (c *respClient) Keys() int       { return c.pool.len() }
func (c *respClient) Failure() string { return c.failure }
func (c *respClient) Close() error    { return c.conn.Close() }

func (c *respClient) Use(d *dataset) {
	c.pool, c.setsLen = c.pool.forDataset(d), 0
	// A small buffer would cost many system calls for each large reply.
	c.br = bufio.NewReaderSize(c.conn, min(max(len(d.bulk), 16<<10), 256<<10))
}

func (c *respClient) Do(batch []op) (failed int, err error) {
	replies := len(batch)
	writes := slices.ContainsFunc(batch, func(o op) bool { return o.write })
	if c.wait && writes {
		replies++
	}
	if _, err := c.conn.Write(c.encode(batch, writes)); err != nil {
		return 0, err
	}
	// The others write first: then the replies are there when they are looked for.
	runtime.Gosched()
	for range replies {
		ok, err := c.skipReply()
		if err != nil {
			return failed, err
		}
		if !ok {
			failed++
		}
	}
	return min(failed, len(batch)), nil
}

// encode returns the commands of a batch, with WAIT behind them if it is for a client that waits and something is written.
func (c *respClient) encode(batch []op, writes bool) []byte {
	if writes && !slices.ContainsFunc(batch, func(o op) bool { return !o.write }) {
		return c.encodeSets(batch)
	}
	c.out = c.out[:0]
	for _, o := range batch {
		if o.write {
			c.out = append(append(append(c.out, setHead...), c.pool.bulk(o.key)...), c.pool.data.bulk...)
		} else {
			c.out = append(append(c.out, getHead...), c.pool.bulk(o.key)...)
		}
	}
	if c.wait && writes {
		c.out = append(c.out, waitLine...)
	}
	return c.out
}

// encodeSets is encode for a batch of nothing else.
func (c *respClient) encodeSets(batch []op) []byte {
	if c.setsLen != len(batch) {
		c.sets, c.setsLen = c.sets[:0], len(batch)
		for range batch {
			c.sets = append(append(append(c.sets, setHead...), c.pool.bulk(0)...), c.pool.data.bulk...)
		}
		if c.wait {
			c.sets = append(c.sets, waitLine...)
		}
	}
	at, line := len(setHead), len(setHead)+c.pool.size+len(c.pool.data.bulk)
	for _, o := range batch {
		copy(c.sets[at:], c.pool.bulk(o.key))
		at += line
	}
	return c.sets
}

// skipReply reads one reply. Not ok are errors, missing values, and ":0", which
// only WAIT can answer here: no replica has the write.
func (c *respClient) skipReply() (ok bool, err error) {
	line, err := c.br.ReadSlice('\n')
	if err != nil {
		return false, err
	}
	if len(line) < 3 {
		return false, fmt.Errorf("malformed reply %q", line)
	}
	switch line[0] {
	case '+':
		return true, nil
	case '$':
		n := 0
		for _, b := range line[1 : len(line)-2] {
			if b < '0' || b > '9' {
				break
			}
			n = n*10 + int(b-'0')
		}
		if line[1] != '-' {
			_, err := c.br.Discard(n + 2)
			return true, err
		}
	case ':':
		if line[1] != '0' {
			return true, nil
		}
	case '-':
	default:
		return false, errors.New("unexpected reply " + strconv.Quote(string(line)))
	}
	if c.failure == "" {
		c.failure = string(line[:len(line)-2])
	}
	return false, nil
}
