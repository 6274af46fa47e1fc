package servers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/manager/state"
	"github.com/redis/go-redis/v9"
)

// This file keeps one database server running for the machine's manager. Servers outlive the
// manager, so a server is either a child process or is found by its pidfile and polled. A
// "recovery" runs "quorate recover" on the stopped server, so that it can continue alone after its
// Raft peers are permanently lost. An "order" is a pending request for one: see recover.go.

const (
	maxCrashes   = 5 // after this many exits within crashWindow, restarts stop
	crashWindow  = time.Minute
	firstPause   = 200 * time.Millisecond
	pollInterval = 500 * time.Millisecond // for a process that is not our child
	stopTimeout  = 2 * time.Minute        // from SIGTERM to SIGKILL, extended while a finalSave advances
	largestLog   = 16 << 20
	emptyTimeout = time.Second // how long a live server's pidfile or command line may be empty
)

// process supervises one server and restarts it when it exits.
type process struct {
	dir      string
	args     []string // the last is the configuration file, which identifies the process
	log      hclog.Logger
	operator *redis.Client // created on first use; guarded by Set.mu
	ending   bool          // Set.end was called; guarded by Set.mu
	// supervisor is the executable that supervises recovery jobs.
	supervisor string
	started    func() // must not block

	again   chan struct{} // capacity 1: restart without waiting for the backoff
	ordered chan struct{} // capacity 1: a recovery was requested (recover.go)
	quit    chan struct{} // closed to stop supervising
	ended   chan struct{} // closed when run has ended

	mu       sync.Mutex
	program  string // for the next start
	pid      int    // 0 if not running
	draining int    // the ID of the process that has received SIGTERM
	problem  string
	detached bool // the manager is exiting, and the server keeps running
	closing  sync.Once
}

func newProcess(program, supervisor, dir string, args []string, log hclog.Logger, started func()) *process {
	p := &process{started: started, program: program, supervisor: supervisor, dir: dir, args: args, log: log, again: make(chan struct{}, 1), ordered: make(chan struct{}, 1), quit: make(chan struct{}), ended: make(chan struct{})}
	// stop and detach end this goroutine.
	go p.run()
	return p
}

// orphan returns a handle for stopping an unsupervised server, which may still be running.
func orphan(dir string, args []string) *process {
	p := &process{dir: dir, args: args, quit: make(chan struct{}), ended: make(chan struct{})}
	close(p.ended)
	return p
}

func (p *process) status() Status {
	p.mu.Lock()
	defer p.mu.Unlock()
	one := Status{Running: p.pid != 0, PID: p.pid, Problem: p.problem, Recovery: outcome(p.dir)}
	if one.Running {
		one.Release = filepath.Base(filepath.Dir(runsWhat(p.pid, p.program)))
	}
	return one
}

// use sets the executable for the next start.
func (p *process) use(program string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.program = program
}

func (p *process) uses() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.program
}

func (p *process) set(pid int, problem string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pid, p.problem = pid, problem
}

// retry ends the restart backoff and resets the crash count, even after maxCrashes.
func (p *process) retry() {
	select {
	case p.again <- struct{}{}:
	default:
	}
}

// run keeps the server running, with exponential backoff, until quit is closed. It performs any
// pending recovery before each start.
func (p *process) run() {
	defer close(p.ended)
	var ends []time.Time
	for {
		if p.quits() {
			return
		}
		if order := p.order(); order != 0 {
			p.recover(order)
		}
		if p.quits() {
			return
		}
		why := p.once()
		if p.quits() {
			return
		}
		if why == "" { // a recovery was requested
			continue
		}
		now := time.Now()
		ends = append(ends, now)
		for len(ends) > 0 && now.Sub(ends[0]) > crashWindow {
			ends = ends[1:]
		}
		pause := time.After(firstPause << len(ends))
		if len(ends) >= maxCrashes {
			why = fmt.Sprintf("it exited %d times within a minute and will not be restarted: %s", len(ends), why)
			pause = nil // wait for retry
		}
		p.log.Error("a server exited", "reason", why)
		p.set(0, why)
		select {
		case <-pause:
		case <-p.again:
			ends = nil
		case <-p.quit:
			return
		}
	}
}

func (p *process) quits() bool {
	select {
	case <-p.quit:
		return true
	default:
		return false
	}
}

// once attaches to the running server or starts it, waits for it to exit, and returns the reason.
// It returns "" if the manager detaches, a recovery is requested, or stop ends a child process.
func (p *process) once() string {
	if pid := p.find(); pid != 0 {
		p.set(pid, "")
		p.started()
		for p.find() == pid {
			if p.isDetached() {
				return ""
			}
			p.rotateLog()
			select {
			case <-p.ordered:
				if p.order() != 0 {
					return ""
				}
			case <-time.After(pollInterval):
			}
		}
		return p.reason("its process exited")
	}
	// Output from before the server opens its log, and from crashes, goes to the same file.
	out, err := os.OpenFile(filepath.Join(p.dir, logFile), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err.Error()
	}
	defer out.Close()
	c := exec.Command(p.uses(), p.args...)
	c.Dir, c.Stdout, c.Stderr = p.dir, out, out
	// Keep signals from the manager's terminal away from the server.
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := c.Start(); err != nil {
		return err.Error()
	}
	// The server writes the pidfile too, but a restarted manager must find it even before then.
	if err := state.WriteFile(filepath.Join(p.dir, pidFile), []byte(strconv.Itoa(c.Process.Pid)+"\n")); err != nil {
		p.log.Warn("cannot write a server's PID file", "reason", err)
	}
	p.set(c.Process.Pid, "")
	p.started()
	done := make(chan error, 1)
	go func() { done <- c.Wait() }() // ends when the server or the manager exits
	t := time.NewTicker(time.Minute)
	defer t.Stop()
	var late <-chan time.Time // the deadline for exiting before a recovery
	for {
		select {
		case err := <-done:
			if late != nil {
				return ""
			}
			return p.reason(fmt.Sprint(err))
		case <-t.C:
			p.rotateLog()
		case <-p.ordered:
			if late == nil && p.order() != 0 {
				late = time.After(haltTimeout)
				_ = p.send(c.Process.Pid, syscall.SIGTERM) // it may have ended
			}
		case <-late:
			_ = c.Process.Kill() // likewise
		case <-p.quit:
			if p.isDetached() {
				return ""
			}
			<-done // stop is responsible for signaling the server
			return ""
		}
	}
}

func (p *process) isDetached() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.detached
}

// reason appends the last line of the server's log, which usually explains an exit, to how.
func (p *process) reason(how string) string {
	f, err := os.Open(filepath.Join(p.dir, logFile))
	if err != nil {
		return how
	}
	defer f.Close()
	const tail = 4096
	if at, err := f.Stat(); err == nil && at.Size() > tail {
		_, _ = f.Seek(-tail, 2) // on failure, the start of the file is read
	}
	b := make([]byte, tail)
	n, _ := f.Read(b)
	lines := strings.Split(strings.TrimSpace(string(b[:n])), "\n")
	return how + ": " + lines[len(lines)-1]
}

// rotateLog renames a log that exceeds largestLog. The server notices and opens a new file.
func (p *process) rotateLog() {
	path := filepath.Join(p.dir, logFile)
	if at, err := os.Stat(path); err == nil && at.Size() > largestLog {
		if err := os.Rename(path, path+".1"); err != nil {
			p.log.Warn("cannot rotate the log", "reason", err)
		}
	}
}

// find returns the PID of the running server, whichever manager started it, or 0.
func (p *process) find() int {
	b, err := os.ReadFile(filepath.Join(p.dir, pidFile))
	// The pidfile is briefly empty while a starting server rewrites it. Treating that as "not
	// running" would start a second server.
	for began := time.Now(); err == nil && len(b) == 0 && time.Since(began) < emptyTimeout; b, err = os.ReadFile(filepath.Join(p.dir, pidFile)) {
		time.Sleep(5 * time.Millisecond)
	}
	if err != nil {
		return 0
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(b)))
	if err != nil || pid <= 1 || !runs(pid, p.args[len(p.args)-1]) {
		return 0
	}
	return pid
}

// send signals the server. It skips a second SIGTERM, which would abort the graceful shutdown.
func (p *process) send(pid int, signal syscall.Signal) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if signal == syscall.SIGTERM {
		if p.draining == pid {
			return nil
		}
		p.draining = pid
	}
	return syscall.Kill(pid, signal)
}

// stop ends supervision, sends SIGTERM or SIGKILL, and waits until the server exits or ctx ends. It
// escalates to SIGKILL after stopTimeout, which leaves time for leadership transfers.
func (p *process) stop(ctx context.Context, signal syscall.Signal) error {
	p.closing.Do(func() { close(p.quit) })
	late, save := time.Tick(stopTimeout), finalSave{dir: p.dir}
	for {
		pid := p.status().PID
		if found := p.find(); found != 0 {
			pid = found
		}
		if pid == 0 {
			select {
			case <-p.ended:
				return nil
			case <-time.After(pollInterval): // run may have been starting the server
				continue
			}
		}
		if signal != 0 && errors.Is(p.send(pid, signal), syscall.ESRCH) {
			break
		}
		signal = 0
		select {
		case <-p.ended:
			if p.find() == 0 {
				return nil
			}
			time.Sleep(50 * time.Millisecond)
		case <-late:
			if !save.advanced() {
				signal = syscall.SIGKILL
			}
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(pollInterval):
		}
	}
	<-p.ended
	return nil
}

// detach ends supervision and leaves the server running.
func (p *process) detach() {
	p.mu.Lock()
	p.detached = true
	p.mu.Unlock()
	p.closing.Do(func() { close(p.quit) })
	<-p.ended
	if p.operator != nil {
		_ = p.operator.Close() // the client is no longer used
	}
}
