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

// asideDir has the servers that were given up while most machines seemed to be gone for good.
const asideDir = "before-recovery"

// maxSocket is how long the path of a Unix socket may be, with room for systems that allow less than Linux.
const maxSocket = 100

// Set is the servers of a machine. Safe for concurrent use.
type Set struct {
	// Started is called when a server has started, or an earlier manager's was found, with its name. It returns at once. Set it before Run; it may be nil.
	Started func(name string)

	dir, programs string
	newest        string // release
	log           hclog.Logger

	mu  sync.Mutex
	all map[string]*process // by name

	refused    map[string]string // servers that may not run, and why
	restarting map[string]bool
	retiring   map[string]bool // servers that are stopping cleanly before their data is deleted
	left       bool            // this process doesn't care for them any more
}

// Open returns the servers of a manager's directory, none of which is started yet. program is the newest release that they can run.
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
	newest, err := keep(programs, program, version)
	if err != nil {
		return nil, err
	}
	return &Set{dir: dir, programs: programs, newest: newest, log: log, all: map[string]*process{}, refused: map[string]string{}, restarting: map[string]bool{}, retiring: map[string]bool{}}, nil
}

// Run has a server run a release with a configuration, and writes that into its file. One that runs already goes on: what can change while it runs
// is for its operator.
func (s *Set) Run(name, release, config string) error {
	dir := filepath.Join(s.dir, name)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	text := strings.Join([]string{
		"# Written by the manager, which changes it.", "dir " + dir, "quorate-operator-socket " + s.Socket(name),
		"pidfile " + filepath.Join(dir, pidFile), "logfile " + filepath.Join(dir, logFile), config,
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

// start has a process run, and tries one again at once that was left, if its configuration has changed.
func (s *Set) start(name, program string, args []string, changed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.all[name]
	if p != nil {
		p.use(program)
	}
	if p == nil {
		started := func() {}
		if s.Started != nil && name != relayName {
			started = func() { s.Started(name) }
		}
		s.all[name] = newProcess(program, s.program(""), filepath.Join(s.dir, name), args, s.log.With("server", name), started)
	} else if changed {
		p.retry()
	}
}

// relayName is the directory of the process that passes clients on.
const relayName = "relay"

// Relay has the clients of databases passed on that have no member here.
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
	if old, err := os.ReadFile(path); err != nil || string(old) != string(text) {
		if err := state.WriteFile(path, text); err != nil {
			return err
		}
	}
	s.start(relayName, s.program(""), []string{"manager", "relay", path}, false)
	return nil
}

// Has reports whether there is a directory of a server.
func (s *Set) Has(name string) bool {
	_, err := os.Stat(filepath.Join(s.dir, name, configFile))
	return err == nil
}

// Refuse has a server not run, and says why in its status.
func (s *Set) Refuse(name, why string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refused[name] = why
}

// Socket returns where the operator of a server is served.
func (s *Set) Socket(name string) string { return filepath.Join(s.dir, name, socketFile) }

// Operator returns a connection to a server that this machine runs, nil if there is none of that name.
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

// Names returns the servers that have a directory here, whether they run or not; not the relay.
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

// Restart has a server end and start again, with the configuration and the release that it is to have then. It returns at once: a server that
// leads hands that over first.
func (s *Set) Restart(name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.all[name]
	if p == nil {
		return fmt.Errorf("server %s does not exist", name)
	}
	if s.restarting[name] {
		return nil
	}
	s.restarting[name] = true
	go func() { // ends with the server, which is killed if that takes too long
		if err := s.end(context.Background(), name, syscall.SIGTERM); err != nil {
			s.log.Error("cannot stop a server", "server", name, "reason", err)
		}
		s.mu.Lock()
		delete(s.restarting, name)
		left := s.left
		s.mu.Unlock()
		if !left {
			s.start(name, p.uses(), []string{filepath.Join(s.dir, name, configFile)}, false)
		}
	}()
	return nil
}

// end ends a server with a signal, and returns when it has ended.
func (s *Set) end(ctx context.Context, name string, signal syscall.Signal) error {
	s.mu.Lock()
	p := s.all[name]
	if p == nil { // an earlier manager may have started it
		p = orphan(filepath.Join(s.dir, name), []string{filepath.Join(s.dir, name, configFile)})
	}
	if p.operator != nil {
		_ = p.operator.Close() // nobody uses it any more
	}
	s.mu.Unlock()
	if err := errors.Join(p.stop(ctx, signal), endRecoveries(ctx, p.dir, "")); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.all, name)
	delete(s.refused, name)
	return nil
}

// Delete ends a server for good, and deletes its data. Nothing of it is of use any more, so it isn't waited for.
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

// SetAside ends a server that isn't one of the cluster's any more, and keeps its data in a directory beside the others' until somebody deletes it.
func (s *Set) SetAside(ctx context.Context, name string) error {
	if err := s.end(ctx, name, syscall.SIGKILL); err != nil {
		return err
	}
	aside := filepath.Join(filepath.Dir(s.dir), asideDir)
	if err := os.MkdirAll(aside, 0o700); err != nil {
		return err
	}
	return os.Rename(filepath.Join(s.dir, name), filepath.Join(aside, name)) // numbers of members are never used twice
}

// Status is how a server process is.
type Status struct {
	Name    string `json:"name"`
	Running bool   `json:"running"`
	PID     int    `json:"pid,omitempty"`
	Release string `json:"release,omitempty"` // that it runs
	// Problem is why it doesn't run.
	Problem string `json:"problem,omitempty"`
	// Recovery is how it was made a server of its own; nil: it never had to be.
	Recovery *Recovery `json:"recovery,omitempty"`
}

// Status returns how all of them are, in the order of their names.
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

// Leave ends what this process does for the servers. They go on.
func (s *Set) Leave() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.left = true
	for _, p := range s.all {
		p.leave()
	}
	clear(s.all)
}
