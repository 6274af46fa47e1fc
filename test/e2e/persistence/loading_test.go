package persistence

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// These tests control how long a server loads by replacing its file with a named pipe.

// tap is a named pipe that supplies the content of a file.
type tap struct {
	t       *testing.T
	pipe    *os.File
	content []byte
	wg      sync.WaitGroup
}

// newTap creates a pipe at path and writes the first half of content to it.
func newTap(t *testing.T, path string, content []byte) *tap {
	t.Helper()
	e2e.Must(t, syscall.Mkfifo(path, 0o600))
	// Opening it for reading too avoids blocking until the server opens it.
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	e2e.Must(t, err)
	p := &tap{t: t, pipe: f, content: content}
	half := len(content) / 2
	p.write(content[:half])
	p.content = content[half:]
	t.Cleanup(func() {
		f.Close()
		p.wg.Wait()
	})
	return p
}

// write writes in the background, because a pipe's buffer is small.
func (p *tap) write(b []byte) {
	p.wg.Add(1)
	// Ends when the server has read all, or when the pipe closes.
	go func() {
		defer p.wg.Done()
		if _, err := p.pipe.Write(b); err != nil && !errors.Is(err, os.ErrClosed) {
			p.t.Error(err)
		}
	}()
}

// open writes the rest of the content.
func (p *tap) open() {
	p.wg.Wait()
	p.write(p.content)
	p.wg.Wait()
	e2e.Must(p.t, p.pipe.Close()) // The server now reads EOF.
}

// rdbFile returns an RDB file of redis-server, larger than what a pipe holds, and its digest.
func rdbFile(t *testing.T) (content []byte, digest string) {
	t.Helper()
	e2e.Tool(t, "redis-server")
	r := harness.New(t, harness.Options{Kind: harness.Redis{}, Nodes: 1, Args: []string{"--enable-debug-command", "yes", "--rdbcompression", "no"}})
	e2e.Text(t, r.Addr(0), "DEBUG", "POPULATE", "2000", "key", "1000")
	e2e.Text(t, r.Addr(0), "SET", "expires", "later", "PX", "100000000")
	e2e.Text(t, r.Addr(0), "SAVE")
	content, err := os.ReadFile(filepath.Join(r.Node(0).Dir(), "dump.rdb"))
	e2e.Must(t, err)
	return content, e2e.Text(t, r.Addr(0), "DEBUG", "DIGEST")
}

// startProcess starts a server without waiting for it to serve, and returns its address.
func startProcess(t *testing.T, path, dir string, args ...string) (*harness.Process, string) {
	t.Helper()
	ports, err := harness.FreePorts(1, 0)
	e2e.Must(t, err)
	args = append([]string{"--port", fmt.Sprint(ports[0]), "--dir", dir, "--bind", "127.0.0.1", "--enable-debug-command", "yes",
		"--slowlog-log-slower-than", "-1"}, args...) // what is slow depends on the machine
	p := harness.NewProcess(filepath.Base(path), dir, path, args...)
	e2e.Must(t, p.Start())
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(p.LogTail(20))
		}
		e2e.Must(t, p.Kill())
		e2e.Must(t, os.Remove(p.LogPath()))
	})
	return p, harness.Addr(ports[0])
}

// startLoading starts a node in plain mode that loads from a tap.
func startLoading(t *testing.T, content []byte) (*harness.Process, string, *tap) {
	t.Helper()
	bin, err := harness.Binary()
	e2e.Must(t, err)
	dir := filepath.Join(t.TempDir(), "node")
	e2e.Must(t, os.Mkdir(dir, 0o700))
	pipe := newTap(t, filepath.Join(dir, "dump.rdb"), content)
	p, addr := startProcess(t, bin, dir, "--quorate-metrics-port", "0")
	e2e.Eventually(t, "keys are being loaded", func() error {
		info, err := e2e.Ask(addr, "INFO", "persistence")
		if err == nil && !strings.Contains(string(info.Str), "loading:1\r\n") || strings.Contains(string(info.Str), "loading_loaded_bytes:0\r\n") {
			err = fmt.Errorf("INFO persistence: %s", info.Str)
		}
		return err
	})
	return p, addr, pipe
}

// TestLoadingLikeRedis compares the replies during loading with those of redis-server.
func TestLoadingLikeRedis(t *testing.T) {
	t.Parallel()
	content, digest := rdbFile(t)

	// redis-server is slowed down by its configuration.
	theirDir := filepath.Join(t.TempDir(), "redis")
	e2e.Must(t, os.Mkdir(theirDir, 0o700))
	e2e.Must(t, os.WriteFile(filepath.Join(theirDir, "dump.rdb"), content, 0o600))
	_, theirs := startProcess(t, e2e.Tool(t, "redis-server"), theirDir, "--save", "",
		"--key-load-delay", "20000", "--loading-process-events-interval-bytes", "1024")
	e2e.Eventually(t, "redis-server loads", func() error {
		r, err := e2e.Ask(theirs, "INFO", "persistence")
		if err == nil && !strings.Contains(string(r.Str), "loading:1\r\n") {
			err = errors.New("it doesn't say so")
		}
		return err
	})
	p, ours, pipe := startLoading(t, content)

	session := func(addr string, commands [][]string) (replies []string) {
		conn, err := wire.Dial(t.Context(), addr, e2e.ReplyTimeout)
		e2e.Must(t, err)
		defer conn.Close()
		for _, c := range commands {
			r, err := conn.Do(c...)
			if err != nil {
				replies = append(replies, "closed")
				break
			}
			replies = append(replies, string(r.Raw))
		}
		return replies
	}
	for _, commands := range [][]string{
		{"PING"}, {"GET k"}, {"SET k v"}, {"nonsense"}, {"GET"}, {"DBSIZE"}, {"KEYS *"}, {"FLUSHALL"}, {"SCAN 0"}, {"RANDOMKEY"},
		{"ECHO x"}, {"SELECT 1", "SELECT 99"}, {"SWAPDB 0 1"}, {"TIME x"}, {"QUIT"}, {"RESET"},
		{"AUTH x"}, {"AUTH default x"}, {"HELLO 9"}, {"HELLO 3 SETNAME"},
		{"MULTI", "EXEC"}, {"MULTI", "GET k", "EXEC"}, {"MULTI", "ECHO x", "EXEC"}, {"MULTI", "GET k", "DISCARD"}, {"EXEC"}, {"MULTI", "PING", "ECHO y", "EXEC"},
		{"WATCH", "UNWATCH"}, {"UNWATCH"}, {"CONFIG GET maxmemory-samples"}, {"CONFIG SET maxmemory-samples 5"}, {"CONFIG RESETSTAT"},
		{"CLIENT SETNAME me", "CLIENT GETNAME"}, {"CLIENT NO-EVICT on"}, {"CLIENT KILL ID 999999"}, {"CLIENT TRACKING ON"}, {"CLIENT REPLY"},
		{"SUBSCRIBE c"}, {"PUBLISH c m"}, {"PUBSUB CHANNELS"}, {"SUBSCRIBE c", "GET k"}, {"SPUBLISH c m"},
		{"EVAL return(1) 0"}, {"SCRIPT LOAD return(1)"}, {"SCRIPT EXISTS x"}, {"SCRIPT HELP x"}, {"FUNCTION LIST"}, {"FUNCTION STATS"}, {"FCALL f 0"},
		{"OBJECT ENCODING k"}, {"OBJECT HELP x"}, {"MEMORY USAGE k"}, {"DEBUG SLEEP 0"}, {"DEBUG ERROR x"}, {"DEBUG"},
		{"SAVE"}, {"BGSAVE"}, {"BGREWRITEAOF"}, {"SHUTDOWN ABORT"}, {"SHUTDOWN x"}, {"WAIT 0 0"}, {"SLOWLOG LEN"}, {"LATENCY RESET"},
		{"ACL WHOAMI"}, {"ACL USERS"}, {"COMMAND COUNT x"}, {"REPLICAOF NO ONE"}, {"ROLE x"}, {"BLPOP l 1"}, {"XREAD STREAMS s 0"}, {"CLUSTER INFO"},
		{"MONITOR"}, {"LOLWUT VERSION"}, {"PFSELFTEST"}, {"MODULE LIST"}, {"READONLY"}, {"ASKING"}, {"MIGRATE h 1 k 0 1"},
	} {
		var split [][]string
		for _, c := range commands {
			split = append(split, strings.Fields(c))
		}
		if got, want := session(ours, split), session(theirs, split); !slices.Equal(got, want) {
			t.Errorf("%q: %q, redis-server %q", commands, got, want)
		}
	}

	loadingFields := func(addr string) (names []string) {
		for line := range strings.Lines(e2e.Text(t, addr, "INFO", "persistence")) {
			if name, _, _ := strings.Cut(strings.TrimSpace(line), ":"); strings.Contains(name, "loading") {
				names = append(names, name)
			}
		}
		return names
	}
	if got, want := loadingFields(ours), loadingFields(theirs); !slices.Equal(got, want) {
		t.Errorf("INFO persistence while loading: %v, redis-server %v", got, want)
	}
	if usedMemory := "loading_rdb_used_mem:"; field(e2e.Text(t, ours, "INFO", "persistence"), usedMemory) != field(e2e.Text(t, theirs, "INFO", "persistence"), usedMemory) {
		t.Error("another " + usedMemory)
	}
	e2e.Eventually(t, "the log reports the loading", func() error {
		if log := p.LogTail(20); !strings.Contains(log, `loading: from="RDB file"`) {
			return errors.New(log)
		}
		return nil
	})

	pipe.open()
	e2e.Eventually(t, "the node serves", func() error { _, err := e2e.Ask(ours, "PING"); return err })
	if d := e2e.Text(t, ours, "DEBUG", "DIGEST"); d != digest {
		t.Errorf("digest %s, redis-server has %s", d, digest)
	}
	if got := loadingFields(ours); !slices.Equal(got, []string{"loading", "async_loading"}) {
		t.Errorf("INFO persistence behind the loading: %v", got)
	}
}

// field returns the value of an INFO field.
func field(info, name string) string {
	_, rest, _ := strings.Cut(info, name)
	value, _, _ := strings.Cut(rest, "\r\n")
	return value
}

// TestStopWhileLoading checks that SIGTERM and SHUTDOWN stop a loading node, and that the next
// start loads from the beginning.
func TestStopWhileLoading(t *testing.T) {
	t.Parallel()
	content, digest := rdbFile(t)
	for name, end := range map[string]func(p *harness.Process, addr string) error{
		"SIGTERM": func(p *harness.Process, _ string) error { return p.Signal(syscall.SIGTERM) },
		"SHUTDOWN SAVE": func(_ *harness.Process, addr string) error {
			if r, err := e2e.Ask(addr, "SHUTDOWN", "SAVE"); err == nil {
				return fmt.Errorf("SHUTDOWN was answered: %q", r.Raw)
			}
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p, addr, _ := startLoading(t, content)
			e2e.Must(t, end(p, addr))
			e2e.Eventually(t, "the node ends", func() error {
				if p.Running() {
					return errors.New("it runs")
				}
				return nil
			})
			if p.ExitCode() != 0 {
				t.Errorf("exit status %d", p.ExitCode())
			}
			path := filepath.Join(p.Dir(), "dump.rdb")
			e2e.Must(t, os.Remove(path))
			e2e.Must(t, os.WriteFile(path, content, 0o600))
			e2e.Must(t, p.Start())
			e2e.Eventually(t, "the node serves", func() error { _, err := e2e.Ask(addr, "PING"); return err })
			if d := e2e.Text(t, addr, "DEBUG", "DIGEST"); d != digest {
				t.Errorf("digest %s, want %s", d, digest)
			}
		})
	}
}

// TestFollowerLoads checks that a cluster node with a loading replica redirects clients or replies
// LOADING, while the other nodes continue.
func TestFollowerLoads(t *testing.T) {
	t.Parallel()
	c := e2e.StartCluster(t)
	own := e2e.Shards(t, c)
	value := noise(1000)
	for _, h := range own {
		e2e.Pipelined(t, c.Addr(h.Node), 400, func(i int) []string { return []string{"SET", h.Key("load", i), value} })
	}
	e2e.AwaitEqualReplicas(t, c)
	e2e.Text(t, c.Addr(2), "SAVE")
	e2e.Must(t, c.Terminate(2))

	// Node 0 leads this shard, because the initial slot map numbers shards in node order.
	const group = "group-1"
	files, err := filepath.Glob(filepath.Join(c.Node(2).Dir(), "quorate-data", group, "snapshots", "*", "state.bin"))
	e2e.Must(t, err)
	if len(files) != 1 {
		t.Fatalf("snapshots of %s: %v", group, files)
	}
	content, err := os.ReadFile(files[0])
	e2e.Must(t, err)
	e2e.Must(t, os.Remove(files[0]))
	pipe := newTap(t, files[0], content)
	e2e.Must(t, c.Restart(2))

	addr := c.Addr(2)
	key := own[0].Key("load", 0)
	e2e.Eventually(t, "the node says that it loads", func() error {
		conn, err := wire.Dial(t.Context(), addr, e2e.ReplyTimeout)
		if err != nil {
			return err
		}
		defer conn.Close()
		if r, err := conn.Do("READONLY"); err != nil || r.IsError() {
			return fmt.Errorf("READONLY: %s %v", r.Str, err)
		}
		if r, err := conn.Do("GET", key); err != nil || string(r.Str) != "LOADING Redis is loading the dataset in memory" {
			return fmt.Errorf("GET of the group that loads: %.80s %v", r.Str, err)
		}
		return nil
	})
	if info := e2e.Text(t, addr, "INFO", "persistence"); !strings.Contains(info, "loading:1\r\n") {
		t.Errorf("INFO: %s", info)
	}
	if _, err := e2e.Ask(addr, "DBSIZE"); err == nil || !strings.Contains(err.Error(), "LOADING") {
		t.Errorf("DBSIZE: %v", err)
	}
	for i := range 2 {
		key := own[i].Key("load", 0)
		// Until the node knows the slot map, it replies LOADING for every key.
		e2e.Eventually(t, fmt.Sprintf("it sends to node %d", i), func() error {
			if _, err := e2e.Ask(addr, "GET", key); err == nil || !strings.Contains(err.Error(), "MOVED") {
				return fmt.Errorf("GET: %v", err)
			}
			return nil
		})
		if got := e2e.Text(t, c.Addr(i), "GET", key); got != value {
			t.Errorf("node %d: another value", i)
		}
		if n := e2e.Text(t, c.Addr(i), "SET", own[i].Key("load", 1000), "meanwhile"); n != "OK" {
			t.Errorf("SET on node %d: %s", i, n)
		}
	}
	for _, view := range []string{"SLOTS", "SHARDS"} { // A redirected client asks the same node for these.
		e2e.Eventually(t, "the node that loads answers CLUSTER "+view, func() error {
			r, err := e2e.Ask(addr, "CLUSTER", view)
			if err == nil && len(r.Elems) < 2 {
				t.Fatalf("CLUSTER %s: %q", view, r.Raw)
			}
			return err
		})
	}
	pipe.open()
	e2e.Must(t, os.WriteFile(files[0]+".again", content, 0o600))
	e2e.Must(t, os.Rename(files[0]+".again", files[0]))
	e2e.Eventually(t, "the node has loaded", func() error {
		info, err := e2e.Ask(addr, "INFO", "persistence")
		if err == nil && !strings.Contains(string(info.Str), "loading:0\r\n") {
			err = errors.New("loading")
		}
		return err
	})
	e2e.Must(t, c.WaitReady(context.Background()))
	e2e.AwaitEqualReplicas(t, c)
}
