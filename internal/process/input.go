package process

import (
	"bytes"
	"encoding/gob"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/config"
)

// inputMark in the environment tells a daemon that its standard input holds an encoded configInput.
const inputMark = "QUORATE_DAEMON_INPUT"

// loadedInput is what LoadConfig has read, for daemonize.
var loadedInput atomic.Pointer[configInput]

// configInput records the parts of the configuration that cannot be read a second time.
type configInput struct {
	Stdin []byte
	Files map[string]string // contents by path; guarded by mu

	mu     sync.Mutex
	source io.Reader
}

// LoadConfig calls config.Load for a process that may daemonize. The daemon loads the configuration
// again, so it receives what its parent has consumed from standard input and from pipes.
func LoadConfig(in config.Invocation, stdin io.Reader, options config.Options) (*config.Config, error) {
	input := &configInput{Files: map[string]string{}, source: stdin}
	if os.Getenv(inputMark) != "" {
		_ = os.Unsetenv(inputMark) // It does not apply to programs that the daemon starts.
		if err := gob.NewDecoder(stdin).Decode(input); err != nil {
			return nil, fmt.Errorf("read configuration from the parent process: %w", err)
		}
		input.source, input.Stdin = bytes.NewReader(input.Stdin), nil
	}
	loadedInput.Store(input)
	return config.Load(in, input, options)
}

// Read reads and records standard input.
func (c *configInput) Read(p []byte) (int, error) {
	n, err := c.source.Read(p)
	c.Stdin = append(c.Stdin, p[:n]...)
	return n, err
}

// ReadText reads a file for config.Load, and records it unless it can be read again.
func (c *configInput) ReadText(path string) (string, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if text, ok := c.Files[path]; ok {
		return text, nil
	}
	text, err := config.ReadText(path)
	if err == nil && !rereadable(path) {
		c.Files[path] = text
	}
	return text, err
}

// rereadable reports whether path names a regular file independently of this process's descriptors.
func rereadable(path string) bool {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() || strings.HasPrefix(path, "/dev/fd/") {
		return false
	}
	stdin, err := os.Stdin.Stat()
	return err != nil || !os.SameFile(info, stdin)
}
