// Package servers runs the server processes of one machine. The servers outlive the manager's
// process, and the next manager finds them by their pidfiles.
//
// A [Set] starts the servers and restarts them after a crash, unless they crash repeatedly. It also
// runs the recovery of a server whose peers are permanently lost. Releases are stored side by side,
// so a restarted server keeps its release until its database is upgraded.
package servers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/hashicorp/go-hclog"
	"github.com/redis/go-redis/v9"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/manager/relay"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// Files in a server's directory.
const (
	configFile = "redis.conf"
	socketFile = "op" // short, as a socket's path has 108 bytes at the most
	pidFile    = "pid"
	logFile    = "log"
)

// asideDir keeps the data of servers that a recovery removed from the cluster. See SetAside.
const asideDir = "before-recovery"

// maxSocket limits the length of a Unix socket path, with a margin for systems stricter than Linux.
const maxSocket = 100

// Set supervises the servers of one machine. Safe for concurrent use.
type Set struct {
	// Started, if not nil, is called when a server is started or found already running. It must not
	// block, and must be set before Run is called.
	Started func(name string)

	dir, programs string
	newest        string // this manager's release
	log           hclog.Logger

	mu  sync.Mutex
	all map[string]*process // by name

	refused    map[string]string        // servers that may not run, and why
	restarting map[string]chan struct{} // closed when the restart has ended
	retiring   map[string]bool          // servers that are stopping cleanly before their data is deleted
}

// Open returns the Set for a manager's directory, without starting any server. It stores the
// executable at program as the newest release.
func Open(dir, program, version string, log hclog.Logger) (*Set, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	programs := filepath.Join(dir, "programs")
	dir = filepath.Join(dir, "servers")
	if longest := filepath.Join(dir, "database-100000-1000000", socketFile); len(longest) > maxSocket {
		return nil, fmt.Errorf("the path %s is %d characters too long for the Unix sockets in it: use a shorter one", dir, len(longest)-maxSocket)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	newest, err := storeRelease(programs, program, version)
	if err != nil {
		return nil, err
	}
	return &Set{dir: dir, programs: programs, newest: newest, log: log, all: map[string]*process{}, refused: map[string]string{}, restarting: map[string]chan struct{}{}, retiring: map[string]bool{}}, nil
}

// Run writes a server's configuration file and ensures that the server is supervised. It does not
// restart a running server: the release and the file apply at the next start, and the caller makes
// live changes through Operator.
func (s *Set) Run(name, release, directives string) error {
	dir := filepath.Join(s.dir, name)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	text := strings.Join([]string{
		"# Written by the manager, which changes it.",
		"dir " + config.Quote(dir),
		"quorate-operator-socket " + config.Quote(s.Socket(name)),
		"pidfile " + config.Quote(filepath.Join(dir, pidFile)),
		"logfile " + config.Quote(filepath.Join(dir, logFile)),
		directives,
	}, "\n")
	path := filepath.Join(dir, configFile)
	old, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	changed := string(old) != text
	if changed {
		if err := state.WriteFile(path, []byte(text)); err != nil {
			return err
		}
	}
	s.start(name, s.program(release), []string{path}, changed)
	return nil
}

// start supervises a process, or updates its executable if it is already supervised. If its
// configuration changed, a crashed process is retried immediately.
func (s *Set) start(name, program string, args []string, changed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.all[name]
	if p == nil {
		s.supervise(name, program, args)
		return
	}
	p.use(program)
	if changed {
		p.retry()
	}
}

// supervise adds a new process to the set. The caller must hold mu.
func (s *Set) supervise(name, program string, args []string) {
	started := func() {}
	if s.Started != nil && name != relayName {
		started = func() { s.Started(name) }
	}
	s.all[name] = newProcess(program, s.program(""), filepath.Join(s.dir, name), args, s.log.With("server", name), started)
}

// relayName is the name, and directory, of the relay process.
const relayName = "relay"

// Relay configures and runs the relay, which proxies client connections for databases that have no
// server on this machine.
func (s *Set) Relay(c *relay.Config) error {
	dir := filepath.Join(s.dir, relayName)
	path := filepath.Join(dir, "relay.json")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	c.PIDFile = filepath.Join(dir, pidFile)
	text, err := json.MarshalIndent(c, "", " ")
	if err != nil {
		return err
	}
	old, err := os.ReadFile(path)
	changed := err != nil || string(old) != string(text)
	if changed {
		if err := state.WriteFile(path, text); err != nil {
			return err
		}
	}
	s.start(relayName, s.program(""), []string{"manager", "relay", path}, changed)
	return nil
}

// Has reports whether a server's configuration file exists.
func (s *Set) Has(name string) bool {
	_, err := os.Stat(filepath.Join(s.dir, name, configFile))
	return err == nil
}

// Refuse records, for Status, why the caller will not start a server. It does not stop the server
// or prevent Run.
func (s *Set) Refuse(name, why string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refused[name] = why
}

// Socket returns the path of a server's operator socket, over which the manager administers it.
func (s *Set) Socket(name string) string { return filepath.Join(s.dir, name, socketFile) }

// Operator returns a client for a server's operator socket, or nil if the server is not supervised.
func (s *Set) Operator(name string) *redis.Client {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.all[name]
	if p == nil {
		return nil
	}
	if p.operator == nil {
		p.operator = system.Dial(s.Socket(name))
	}
	return p.operator
}

// Names returns the servers that have a directory, running or not, except the relay.
func (s *Set) Names() ([]string, error) {
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return nil, err
	}
	var all []string
	for _, e := range entries {
		if e.IsDir() && e.Name() != relayName {
			all = append(all, e.Name())
		}
	}
	return all, nil
}

// Restart gracefully restarts a server with its latest configuration and release. It does not wait,
// because a primary first transfers its leadership.
func (s *Set) Restart(name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.all[name]
	if p == nil {
		return fmt.Errorf("server %s does not exist", name)
	}
	if s.restarting[name] != nil || p.ending {
		return nil
	}
	done := make(chan struct{})
	s.restarting[name] = done
	go func() { // ends with the server, which is killed if that takes too long
		defer close(done)
		if err := s.terminate(context.Background(), p, syscall.SIGTERM); err != nil {
			s.log.Error("cannot stop a server", "server", name, "reason", err)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.restarting, name)
		if s.all[name] == p && !p.ending { // neither Leave nor end was called meanwhile
			delete(s.refused, name)
			s.supervise(name, p.uses(), p.args)
		}
	}()
	return nil
}

// terminate stops a server with a signal, and waits for it and its recovery jobs to exit.
func (s *Set) terminate(ctx context.Context, p *process, signal syscall.Signal) error {
	s.mu.Lock()
	if p.operator != nil {
		_ = p.operator.Close() // the client is no longer used
	}
	s.mu.Unlock()
	return errors.Join(p.stop(ctx, signal), endRecoveries(ctx, p.dir, ""))
}

// end terminates a server, cancels any restart in progress, and removes the server from the set.
func (s *Set) end(ctx context.Context, name string, signal syscall.Signal) error {
	s.mu.Lock()
	p := s.all[name]
	if p == nil { // an earlier manager may have started it
		p = orphan(filepath.Join(s.dir, name), []string{filepath.Join(s.dir, name, configFile)})
	}
	p.ending = true
	restart := s.restarting[name]
	s.mu.Unlock()
	if err := s.terminate(ctx, p, signal); err != nil {
		return err
	}
	if restart != nil {
		<-restart // it could otherwise signal the next server with this name
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.all, name)
	delete(s.refused, name)
	return nil
}

// Delete kills a server and deletes its data, which makes a graceful shutdown unnecessary.
func (s *Set) Delete(ctx context.Context, name string) error {
	if name == "" || strings.ContainsAny(name, "/\\") || name[0] == '.' {
		return fmt.Errorf("invalid server name %q", name)
	}
	if err := s.end(ctx, name, syscall.SIGKILL); err != nil {
		return err
	}
	return os.RemoveAll(filepath.Join(s.dir, name))
}

// Stop ends a server and keeps its data, so that Run can start it again.
func (s *Set) Stop(ctx context.Context, name string) error { return s.end(ctx, name, syscall.SIGKILL) }

// Retire stops a server cleanly, so that it sends its last writes to its log archive, and then
// deletes its data. It returns at once. Status lists the server until its data is deleted.
func (s *Set) Retire(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.retiring[name] {
		return // a second SIGTERM would end the server at once
	}
	s.retiring[name] = true
	go func() { // ends with the server, which is killed if it takes too long
		err := s.end(context.Background(), name, syscall.SIGTERM)
		if err == nil {
			err = s.Delete(context.Background(), name)
		}
		if err != nil {
			s.log.Error("cannot delete a server", "server", name, "reason", err)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.retiring, name)
	}()
}

// SetAside kills a server that no longer belongs to the cluster, and moves its data to asideDir,
// where it stays until an operator deletes it.
func (s *Set) SetAside(ctx context.Context, name string) error {
	if err := s.end(ctx, name, syscall.SIGKILL); err != nil {
		return err
	}
	aside := filepath.Join(filepath.Dir(s.dir), asideDir)
	if err := os.MkdirAll(aside, 0o700); err != nil {
		return err
	}
	// The name is unique, because member IDs are never reused.
	return os.Rename(filepath.Join(s.dir, name), filepath.Join(aside, name))
}

// Status is the status of a server process.
type Status struct {
	Name    string `json:"name"`
	Running bool   `json:"running"`
	PID     int    `json:"pid,omitempty"`
	Release string `json:"release,omitempty"` // of the running process
	// Problem is the reason why the server is not running.
	Problem string `json:"problem,omitempty"`
	// Recovery is the result of the last recovery, or nil if there was none.
	Recovery *Recovery `json:"recovery,omitempty"`
}

// Status returns the status of all servers, sorted by name.
func (s *Set) Status() []Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := make([]Status, 0, len(s.all))
	for name, p := range s.all {
		one := p.status()
		one.Name = name
		all = append(all, one)
	}
	for name := range s.retiring {
		if s.all[name] == nil {
			all = append(all, Status{Name: name})
		}
	}
	for name, why := range s.refused {
		all = append(all, Status{Name: name, Problem: why})
	}
	slices.SortFunc(all, func(a, b Status) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// Leave stops supervising the servers and leaves them running.
func (s *Set) Leave() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.all {
		p.detach()
	}
	clear(s.all)
}
