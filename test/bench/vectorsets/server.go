package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/respclient"
)

const pollInterval = 50 * time.Millisecond

// A client remembers its first error, after which all replies are empty.
type client struct {
	conn *respclient.Conn
	err  error
}

// withServer runs use against a new server, and returns the client's error.
func withServer(command []string, port int, use func(*client)) error {
	address := "127.0.0.1:" + strconv.Itoa(port)
	probe, err := net.Listen("tcp", address) // Never write to a server that is already there.
	if err != nil {
		return err
	}
	probe.Close()
	dir, err := os.MkdirTemp("", "vectorsets")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	options := []string{"--bind", "127.0.0.1", "--port", strconv.Itoa(port), "--dir", dir, "--save", ""}
	server := exec.Command(command[0], slices.Concat(command[1:], options)...)
	if err := server.Start(); err != nil {
		return err
	}
	defer func() { _, _ = server.Process.Kill(), server.Wait() }() // Wait only reports the signal.
	c, err := connect(address)
	if err != nil {
		return err
	}
	defer c.conn.Socket.Close()
	use(c)
	return c.err
}

func connect(address string) (*client, error) {
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(pollInterval) {
		if socket, err := net.Dial("tcp", address); err == nil {
			c := &client{conn: respclient.New(socket, respclient.Limits{Length: 1 << 20, Depth: 2})}
			if c.do("DBSIZE"); c.err == nil {
				return c, nil
			}
			socket.Close()
		}
	}
	return nil, fmt.Errorf("the server at %s did not become ready", address)
}

func (c *client) do(args ...string) respclient.Reply {
	return c.pipeline(respclient.AppendCommand(nil, args...), 1)
}

// pipeline sends n encoded commands, and returns the last reply.
func (c *client) pipeline(commands []byte, n int) (reply respclient.Reply) {
	if c.err == nil {
		_, c.err = c.conn.Write(commands)
	}
	for ; n > 0 && c.err == nil; n-- {
		if reply, c.err = c.conn.ReadReply(); reply.Kind == respclient.Error {
			c.err = errors.New(string(reply.Text))
		}
	}
	return reply
}

// info returns the sum of some fields in a section of INFO.
func (c *client) info(section string, fields ...string) (sum float64) {
	for line := range strings.FieldsSeq(string(c.do("INFO", section).Text)) {
		if name, text, _ := strings.Cut(line, ":"); slices.Contains(fields, name) {
			x, err := strconv.ParseFloat(text, 64)
			sum, c.err = sum+x, errors.Join(c.err, err)
		}
	}
	return sum
}
