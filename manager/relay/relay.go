// Package relay forwards client connections from machines that have no node of a database, to a
// machine that has one. It runs as a separate process, so restarting a manager does not affect
// clients.
//
// The relay copies bytes without interpreting them, so TLS and authentication are end to end. The
// database sees the relay's address instead of the client's.
package relay

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/internal/nonblock"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/manager/state"
)

// Config is the relay's configuration file, which the manager writes.
type Config struct {
	Address string        `json:"address"` // the listen address; "" means all
	PIDFile string        `json:"pid_file"`
	Ports   map[int]Route `json:"ports"`
}

// Route holds the addresses of a database's members, which are tried in order, and the limit on
// connections through this relay.
type Route struct {
	Members []string `json:"members"`
	Clients int      `json:"clients"`
}

const (
	readEvery         = 100 * time.Millisecond // how often the configuration is reread
	goneAfter         = 5 * time.Second        // the relay exits if the file is missing for this long
	dialTimeout       = 2 * time.Second
	defaultMaxClients = 10_000 // for a database without its own limit
	warnInterval      = time.Minute
)

// relay forwards connections. Only Run's goroutine uses open.
type relay struct {
	log  hclog.Logger
	open map[int]net.Listener

	mu     sync.Mutex
	routes map[int]Route
	taken  map[int]int // open connections by port
}

// Run forwards connections until ctx ends. It reloads the configuration file at path when it
// changes.
func Run(ctx context.Context, path string, log hclog.Logger) error {
	c, text, err := read(path, nil)
	if err != nil {
		return err
	}
	if err := state.WriteFile(c.PIDFile, []byte(strconv.Itoa(os.Getpid()))); err != nil {
		return err
	}
	defer os.Remove(c.PIDFile)
	r := &relay{log: log, open: map[int]net.Listener{}, taken: map[int]int{}}
	for there := time.Now(); ; {
		r.listen(c)
		if !retry.Sleep(ctx, readEvery) {
			r.listen(&Config{})
			return nil
		}
		if _, err := os.Stat(path); err != nil {
			if time.Since(there) > goneAfter {
				return fmt.Errorf("the manager's directory is missing: %w", err)
			}
			continue
		}
		there = time.Now()
		next, nextText, err := read(path, text)
		if next != nil {
			c = next
		} else if err != nil && !bytes.Equal(nextText, text) {
			log.Error("cannot read the configuration; keeping the current one", "reason", err)
		}
		text = nextText
	}
}

// read returns the configuration and its text. The configuration is nil if the text equals known.
// Comparing modification times instead would miss a second change within one tick of the clock.
func read(path string, known []byte) (*Config, []byte, error) {
	text, err := os.ReadFile(path)
	if err != nil || known != nil && bytes.Equal(text, known) {
		return nil, text, err
	}
	c := &Config{}
	if err := json.Unmarshal(text, c); err != nil {
		return nil, text, fmt.Errorf("read %s: %w", path, err)
	}
	return c, text, nil
}

// listen opens and closes listeners to match c. Existing connections stay open.
func (r *relay) listen(c *Config) {
	r.mu.Lock()
	r.routes = c.Ports
	r.mu.Unlock()
	for port, l := range r.open {
		if _, ok := c.Ports[port]; !ok {
			_ = l.Close() // accepted connections are not affected
			delete(r.open, port)
		}
	}
	for port := range c.Ports {
		if r.open[port] != nil {
			continue
		}
		l, err := net.Listen("tcp", net.JoinHostPort(c.Address, strconv.Itoa(port)))
		if err != nil {
			continue // a departing member may still hold the port; Run retries
		}
		r.open[port] = l
		go r.accept(port, l) // ends when the listener is closed
	}
}

func (r *relay) accept(port int, l net.Listener) {
	for said := (time.Time{}); ; {
		client, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			if time.Since(said) > warnInterval {
				r.log.Warn("cannot accept clients", "port", port, "reason", err)
				said = time.Now()
			}
			time.Sleep(10 * time.Millisecond) // most likely out of file descriptors
			continue
		}
		go r.serve(port, client) // ends with the connection
	}
}

// admit counts a new connection and returns the members' addresses, or false if the port is at its
// limit.
func (r *relay) admit(port int) ([]string, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	route := r.routes[port]
	most := route.Clients
	if most == 0 {
		most = defaultMaxClients
	}
	if r.taken[port] >= most {
		return nil, false
	}
	r.taken[port]++
	return slices.Clone(route.Members), true
}

// serve connects a client to the first member that accepts, and copies data both ways until the
// member's side ends.
func (r *relay) serve(port int, client net.Conn) {
	defer client.Close()
	members, ok := r.admit(port)
	if !ok {
		_, _ = client.Write([]byte("-ERR max number of clients reached\r\n")) // best effort
		// Drain the input. Closing with unread data resets the connection, which can discard the
		// reply.
		_ = client.SetDeadline(time.Now().Add(time.Second))
		_ = client.(*net.TCPConn).CloseWrite()
		_, _ = io.Copy(io.Discard, client)
		return
	}
	defer func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.taken[port]--
	}()
	for _, at := range members {
		server, err := net.DialTimeout("tcp", at, dialTimeout)
		if err != nil {
			continue
		}
		defer server.Close()
		client, server := nonblock.Together(client), nonblock.Together(server)
		done := make(chan struct{})
		go func() { // ends with the client's side
			defer close(done)
			forward(server, client)
		}()
		forward(client, server)
		_ = client.Close() // further commands could not be answered
		<-done
		return
	}
}

// A buffer is small until a read fills it: most connections carry short commands, or none.
const (
	smallBuffer = 2 << 10
	largeBuffer = 256 << 10
)

// forward copies one direction of a connection, and then half-closes the destination.
//
// io.Copy would use splice, which needs no buffer, but takes three system calls per command and
// three per reply. With nonblock.Together, one call reads from all ready connections, and one call
// writes.
func forward(to, from net.Conn) {
	for buf := make([]byte, smallBuffer); ; {
		n, err := from.Read(buf)
		if n > 0 {
			_, err = to.Write(buf[:n])
		}
		if err != nil { // either side may end at any time
			break
		}
		if n == len(buf) && n < largeBuffer {
			buf = make([]byte, min(4*n, largeBuffer))
		}
	}
	if half, ok := to.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite()
	}
}
