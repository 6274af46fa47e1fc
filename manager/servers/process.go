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

const (
	crashes    = 5           // so many ends
	within     = time.Minute // in this time, and the server is left
	firstPause = 200 * time.Millisecond
	lookEvery  = 500 * time.Millisecond // at a process that isn't our child
	endsWithin = 2 * time.Minute        // a server that hands over its leaderships, unless its finalSave advances
	largestLog = 16 << 20
	emptyFor   = time.Second // a pidfile or a command line, if its server lives
)

// process keeps one server running.
type process struct {
	dir      string
	args     []string // the last one is its configuration file, by which it is found again
	log      hclog.Logger
	operator *redis.Client // nil until it was needed; guarded by Set.mu
	// supervisor is the program that runs its jobs.
	supervisor string
	started    func() // returns at once

	again   chan struct{} // of one: try it at once
	ordered chan struct{} // of one: there is an order (recover.go)
	quit    chan struct{} // closed: don't start it again
	ended   chan struct{} // closed when run has ended

	mu      sync.Mutex
	program string // for the next start
	pid     int    // 0: it doesn't run
	problem string
	leaving bool // this manager ends, the server doesn't
	closing sync.Once
}

func newProcess(program, supervisor, dir string, args []string, log hclog.Logger, started func()) *process {
	p := &process{started: started, program: program, supervisor: supervisor, dir: dir, args: args, log: log, again: make(chan struct{}, 1), ordered: make(chan struct{}, 1), quit: make(chan struct{}), ended: make(chan struct{})}
	// Owned by the process; stop and leave end it.
	go p.run()
	return p
}

// orphan returns a server that nobody keeps running, but that may run.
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

// use has the next start run a program.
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

// retry has a server that was left be started again.
func (p *process) retry() {
	select {
	case p.again <- struct{}{}:
	default:
	}
}

// run starts the server whenever it doesn't run, until quit.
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
		if why == "" { // there is an order
			continue
		}
		now := time.Now()
		ends = append(ends, now)
		for len(ends) > 0 && now.Sub(ends[0]) > within {
			ends = ends[1:]
		}
		pause := time.After(firstPause << len(ends))
		if len(ends) >= crashes {
			why = fmt.Sprintf("it exited %d times within a minute and will not be restarted: %s", len(ends), why)
			pause = nil // until the configuration changes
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

// once finds the running server or starts it, and returns why it has ended when it has. It also returns when the manager leaves it, and when there
// is an order for it.
func (p *process) once() string {
	if pid := p.find(); pid != 0 {
		p.set(pid, "")
		p.started()
		for p.find() == pid {
			if p.left() {
				return ""
			}
			p.turnLog()
			select {
			case <-p.ordered:
				if p.order() != 0 {
					return ""
				}
			case <-time.After(lookEvery):
			}
		}
		return p.reason("its process exited")
	}
	// What it writes before it opens its own log, or when it crashes, goes to the same file.
	out, err := os.OpenFile(filepath.Join(p.dir, logFile), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err.Error()
	}
	defer out.Close()
	c := exec.Command(p.uses(), p.args...)
	c.Dir, c.Stdout, c.Stderr = p.dir, out, out
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // else it would get the signals of the manager's terminal
	if err := c.Start(); err != nil {
		return err.Error()
	}
	// The server writes the same, but a manager that comes before that must find it, too.
	if err := state.WriteFile(filepath.Join(p.dir, pidFile), []byte(strconv.Itoa(c.Process.Pid)+"\n")); err != nil {
		p.log.Warn("cannot write a server's PID file", "reason", err)
	}
	p.set(c.Process.Pid, "")
	p.started()
	done := make(chan error, 1)
	go func() { done <- c.Wait() }() // ends with the server; if the manager leaves, with the manager
	t := time.NewTicker(time.Minute)
	defer t.Stop()
	var late <-chan time.Time // when it should have ended for an order
	for {
		select {
		case err := <-done:
			if late != nil {
				return ""
			}
			return p.reason(fmt.Sprint(err))
		case <-t.C:
			p.turnLog()
		case <-p.ordered:
			if late == nil && p.order() != 0 {
				late = time.After(haltsWithin)
				_ = c.Process.Signal(syscall.SIGTERM) // it may have ended
			}
		case <-late:
			_ = c.Process.Kill() // likewise
		case <-p.quit:
			if p.left() {
				return ""
			}
			<-done // stop has sent it a signal
			return ""
		}
	}
}

func (p *process) left() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.leaving
}

// reason adds the last line of the log, which nearly always says it.
func (p *process) reason(how string) string {
	f, err := os.Open(filepath.Join(p.dir, logFile))
	if err != nil {
		return how
	}
	defer f.Close()
	const tail = 4096
	if at, err := f.Stat(); err == nil && at.Size() > tail {
		_, _ = f.Seek(-tail, 2) // or the whole file is read
	}
	b := make([]byte, tail)
	n, _ := f.Read(b)
	lines := strings.Split(strings.TrimSpace(string(b[:n])), "\n")
	return how + ": " + lines[len(lines)-1]
}

// turnLog keeps the log small: the server opens it anew when it was moved away.
func (p *process) turnLog() {
	path := filepath.Join(p.dir, logFile)
	if at, err := os.Stat(path); err == nil && at.Size() > largestLog {
		if err := os.Rename(path, path+".1"); err != nil {
			p.log.Warn("cannot rotate the log", "reason", err)
		}
	}
}

// find returns the process ID of the server if it runs, whoever has started it.
func (p *process) find() int {
	b, err := os.ReadFile(filepath.Join(p.dir, pidFile))
	// A server that begins writes the file anew, and it is empty for a moment. To take it for one that doesn't run would begin a second one.
	for began := time.Now(); err == nil && len(b) == 0 && time.Since(began) < emptyFor; b, err = os.ReadFile(filepath.Join(p.dir, pidFile)) {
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

// stop ends the server, with SIGTERM or SIGKILL. It returns when it has ended, or with ctx.
func (p *process) stop(ctx context.Context, signal syscall.Signal) error {
	p.closing.Do(func() { close(p.quit) })
	// One signal of each kind: a second SIGTERM would end it at once.
	late, save := time.Tick(endsWithin), finalSave{dir: p.dir}
	for {
		pid := p.status().PID
		if found := p.find(); found != 0 {
			pid = found
		}
		if pid == 0 {
			break
		}
		if signal != 0 && errors.Is(syscall.Kill(pid, signal), syscall.ESRCH) {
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
		case <-time.After(lookEvery):
		}
	}
	<-p.ended
	return nil
}

// leave has the server go on without this process.
func (p *process) leave() {
	p.mu.Lock()
	p.leaving = true
	p.mu.Unlock()
	p.closing.Do(func() { close(p.quit) })
	<-p.ended
	if p.operator != nil {
		_ = p.operator.Close() // nobody uses it any more
	}
}
