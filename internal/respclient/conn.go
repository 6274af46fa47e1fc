package respclient

import (
	"net"
	"slices"
	"strconv"
	"time"
)

// writeChunk is the number of bytes that the server must accept within one write timeout.
const writeChunk = 256 << 10

// A Conn is a connection to a server. One goroutine may read while another writes. After an error,
// the position in the stream is unknown, and the caller must close the socket.
type Conn struct {
	*Reader
	// Socket is the underlying connection, for deadlines and closing. Reading from it directly
	// would skip buffered bytes.
	Socket net.Conn

	readTimeout, writeTimeout time.Duration
}

// New returns a client on an established connection. It has no timeouts.
func New(socket net.Conn, limits Limits) *Conn {
	c := &Conn{Socket: socket}
	c.Reader = NewReader(readerFunc(c.readSocket), limits)
	return c
}

// SetIdleTimeouts limits how long a read or a write may make no progress. A slow transfer may take
// any time in total. Zero means no limit, and leaves the socket's deadline to the caller. It clears
// the current deadlines, and must not be called during a read or write.
func (c *Conn) SetIdleTimeouts(read, write time.Duration) {
	c.readTimeout, c.writeTimeout = read, write
	_ = c.Socket.SetDeadline(time.Time{}) // The next read or write reports a broken socket.
}

// Do sends one command and reads one reply.
func (c *Conn) Do(args ...string) (Reply, error) {
	if err := c.Send(args...); err != nil {
		return Reply{}, err
	}
	return c.ReadReply()
}

// Send sends one command. To pipeline several, pass the result of [AppendCommand] to Write.
func (c *Conn) Send(args ...string) error {
	_, err := c.Write(AppendCommand(nil, args...))
	return err
}

// Write sends encoded commands.
func (c *Conn) Write(b []byte) (sent int, err error) {
	if c.writeTimeout == 0 {
		return c.Socket.Write(b)
	}
	for chunk := range slices.Chunk(b, writeChunk) {
		_ = c.Socket.SetWriteDeadline(time.Now().Add(c.writeTimeout)) // If this fails, so does Write.
		n, err := c.Socket.Write(chunk)
		if sent += n; err != nil {
			return sent, err
		}
	}
	return sent, nil
}

func (c *Conn) readSocket(b []byte) (int, error) {
	if c.readTimeout != 0 {
		_ = c.Socket.SetReadDeadline(time.Now().Add(c.readTimeout)) // If this fails, so does Read.
	}
	return c.Socket.Read(b)
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(b []byte) (int, error) { return f(b) }

// AppendCommand appends the encoding of a command to dst.
func AppendCommand[T string | []byte](dst []byte, args ...T) []byte {
	dst = appendHeader(dst, Array, len(args))
	for _, arg := range args {
		dst = appendHeader(dst, Bulk, len(arg))
		dst = append(append(dst, arg...), "\r\n"...)
	}
	return dst
}

func appendHeader(dst []byte, kind Kind, n int) []byte {
	return append(strconv.AppendInt(append(dst, byte(kind)), int64(n), 10), "\r\n"...)
}
