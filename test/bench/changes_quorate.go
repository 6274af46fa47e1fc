package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"

	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/wire"
)

const captureName = "changes"

// changesCommand runs a subcommand of CHANGES on the benchmark's capture.
func (c *clustered) changesCommand(ctx context.Context, subcommand string, options ...string) (wire.Reply, error) {
	r, err := wire.Once(ctx, c.cluster.Addr(0), changeTimeout, append([]string{"CHANGES", subcommand, captureName}, options...)...)
	if err != nil {
		err = fmt.Errorf("CHANGES %s: %w", subcommand, err)
	}
	return r, err
}

func (c *clustered) capture(ctx context.Context, prefix string) (func() error, error) {
	// A new cluster may still be raising its feature level.
	err := poll.Until(ctx, settleTime, func() error {
		_, err := c.changesCommand(ctx, "CREATE", "PREFIX", prefix, "VALUES", "4096")
		return err
	})
	return func() error {
		_, err := c.changesCommand(ctx, "DROP")
		return err
	}, err
}

// readers connects to the primary of the stream's shard, as a cluster-aware client does.
func (t *quorateTarget) readers(ctx context.Context, _ string, n int) ([]changeReader, error) {
	r, err := wire.Once(ctx, t.cluster.Addr(0), dialTimeout, "CLUSTER", "SLOTS")
	if err != nil {
		return nil, err
	}
	owners, err := slotOwners(r)
	if err != nil {
		return nil, err
	}
	return t.streamReaders(ctx, n, owners[hashSlot(captureName)])
}

func (t *shardsTarget) readers(ctx context.Context, _ string, n int) ([]changeReader, error) {
	return t.streamReaders(ctx, n, t.cluster.Addrs()...)
}

// streamReaders spreads n readers over addrs.
func (c *clustered) streamReaders(ctx context.Context, n int, addrs ...string) (all []changeReader, err error) {
	head, err := c.changesCommand(ctx, "HEAD")
	if err != nil {
		return nil, err
	}
	for i := range n {
		conn, err := dialUntilDone(ctx, c.cluster, addrs[i%len(addrs)])
		if err != nil {
			return nil, err
		}
		r := &streamReader{conn: conn, br: bufio.NewReaderSize(conn, 16<<10), last: bytes.Clone(head.Str)}
		all = append(all, r.next)
	}
	return all, nil
}

// streamReader calls XREAD in a loop. It allocates nothing per entry, because it shares the
// processors with the servers.
type streamReader struct {
	conn      net.Conn
	br        *bufio.Reader
	out, last []byte
	err       error // once it is set, nothing more is read
}

func (r *streamReader) next() (int, error) {
	r.out = wire.AppendCommand(r.out[:0], "XREAD", "BLOCK", "0", "STREAMS", captureName, string(r.last))
	_, r.err = r.conn.Write(r.out)
	r.length() // of the streams
	r.length() // of the pair of name and entries
	r.bulk()
	entries := r.length()
	for range entries {
		r.length() // of the pair of ID and fields
		r.last = append(r.last[:0], r.bulk()...)
		for i := range r.length() {
			if text := r.bulk(); i == 1 && string(text) == "reset" {
				return 0, errors.New("the capture was reset")
			}
		}
	}
	return entries, r.err
}

// length reads the header of an array or a bulk string.
func (r *streamReader) length() int {
	var line []byte
	if r.err == nil {
		line, r.err = r.br.ReadSlice('\n')
	}
	if r.err != nil {
		return 0
	}
	n, err := strconv.Atoi(string(bytes.TrimSpace(line[1:])))
	if err != nil || n < 0 {
		r.err = fmt.Errorf("XREAD replied %q", line)
	}
	return n
}

// bulk returns a string that is valid until the next read.
func (r *streamReader) bulk() (text []byte) {
	n := r.length()
	if r.err == nil {
		text, r.err = r.br.Peek(n + 2)
	}
	if r.err != nil {
		return nil
	}
	_, r.err = r.br.Discard(n + 2)
	return text[:n]
}
