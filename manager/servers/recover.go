package servers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/manager/jobs"
	"github.com/quorate/quorate/manager/state"
)

// A server whose others are gone for good goes on from what it has: while it is stopped its program makes it a server of its own, as an operator
// would have it do. The order is a file in the server's directory. So it is carried out whenever the server starts next, whoever starts it. It is a job
// (package jobs): the next manager finds it running, or begins it again if it was interrupted.

const (
	orderFile   = "recover"     // the number of the order
	outcomeFile = "recovered"   // how the last one has ended
	toolFile    = "recover.pid" // of the process that carries it out, by which earlier releases know it
	jobPrefix   = "recovery-"   // before the order's number: the directory of its job
	haltsWithin = 10 * time.Second
)

// Recovery is how an order to go on alone has ended.
type Recovery struct {
	Order   int64     `json:"order"`
	Keys    int64     `json:"keys"`
	Written time.Time `json:"written"` // when the last write was made that is there; zero: there is none, or nobody knows
	Whole   bool      `json:"whole"`   // nothing is lost
	// Lost are slots whose keys are all gone.
	Lost []struct {
		First int `json:"first"`
		Last  int `json:"last"`
	} `json:"lost_slots,omitempty"`
	// Problem is why the server isn't one of its own.
	Problem string `json:"problem,omitempty"`
}

// Recover has a server end, and go on without all others that it has known. Orders have rising numbers, and each is carried out once.
func (s *Set) Recover(name string, order int64) error {
	dir := filepath.Join(s.dir, name)
	if done := outcome(dir); done != nil && done.Order >= order {
		return nil
	}
	if err := state.WriteFile(filepath.Join(dir, orderFile), []byte(strconv.FormatInt(order, 10))); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.all[name]; p != nil {
		select {
		case p.ordered <- struct{}{}:
		default:
		}
		p.retry()
	}
	return nil
}

// outcome returns how the last order for the server in a directory has ended, nil if there was none.
func outcome(dir string) *Recovery {
	b, err := os.ReadFile(filepath.Join(dir, outcomeFile))
	r := &Recovery{}
	if err != nil || json.Unmarshal(b, r) != nil {
		return nil
	}
	return r
}

// order returns the number of the order that the server's next start has to carry out, 0 if there is none.
func (p *process) order() int64 {
	b, err := os.ReadFile(filepath.Join(p.dir, orderFile))
	if err != nil {
		return 0
	}
	n, _ := strconv.ParseInt(string(b), 10, 64) // it was written in one step
	return n
}

// recover carries an order out. Without an outcome, as the manager ends, the next start does it again.
func (p *process) recover(order int64) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() { // ends with ctx
		select {
		case <-p.quit:
			cancel()
		case <-ctx.Done():
		}
	}()
	p.set(0, "a majority of its replicas is permanently lost: recovering from the local replica")
	done := outcome(p.dir)
	if done == nil || done.Order != order {
		job := filepath.Join(p.dir, jobPrefix+strconv.FormatInt(order, 10))
		if !p.halt(ctx, job) {
			return
		}
		if done = p.runTool(ctx, job); done == nil {
			return
		}
		done.Order = order
		p.log.Warn("a server was recovered without its other replicas", "keys", done.Keys, "last write", done.Written, "problem", done.Problem)
		text, err := json.Marshal(done)
		if err == nil {
			err = state.WriteFile(filepath.Join(p.dir, outcomeFile), text)
		}
		if err != nil {
			p.log.Error("cannot record the outcome of a recovery", "reason", err) // a full disk: the server is started, and it is tried again later
			return
		}
	}
	if err := os.Remove(filepath.Join(p.dir, orderFile)); err != nil {
		p.log.Error("cannot remove the recovery request file", "reason", err)
	}
}

// halt ends the server, and what an earlier order or release has left. It reports whether all have ended.
func (p *process) halt(ctx context.Context, job string) bool {
	if err := endRecoveries(ctx, p.dir, job); err != nil {
		return false
	}
	tool := func() int {
		if jobs.Look(job).Running {
			return 0
		}
		b, err := os.ReadFile(filepath.Join(p.dir, toolFile))
		pid, _ := strconv.Atoi(string(b)) // 0 is none
		if err != nil || pid <= 1 || !runs(pid, p.dir) {
			return 0
		}
		return pid
	}
	signal := syscall.SIGTERM
	for began := time.Now(); ctx.Err() == nil; {
		server, left := p.find(), tool()
		if server == 0 && left == 0 {
			return true
		}
		if left != 0 {
			_ = syscall.Kill(left, syscall.SIGKILL) // it may have ended
		}
		if time.Since(began) > haltsWithin {
			signal = syscall.SIGKILL
		}
		if server != 0 && signal != 0 {
			_ = syscall.Kill(server, signal) // it may have ended
			signal = 0                       // a second SIGTERM would end it at once
		}
		retry.Sleep(ctx, 50*time.Millisecond)
	}
	return false
}

// endRecoveries ends the jobs of all orders for the server in a directory but one, and deletes what they have left.
func endRecoveries(ctx context.Context, dir, but string) error {
	all, _ := filepath.Glob(filepath.Join(dir, jobPrefix+"*")) // the pattern is well-formed
	var err error
	for _, job := range all {
		if job != but {
			err = errors.Join(err, jobs.Remove(ctx, job))
		}
	}
	return err
}

// runTool has the program make the stopped server one of its own, and returns what has come of it; nil if ctx ends first.
func (p *process) runTool(ctx context.Context, job string) *Recovery {
	known, failed := 0, ""
	for {
		now := jobs.Look(job)
		if now.Outcome != nil {
			return read(now.Outcome)
		}
		if !now.Running {
			err := jobs.Start(job, p.supervisor, jobs.Spec{Program: p.uses(), Args: []string{"recover", "--json", "--yes", "--dir", p.dir}})
			if err != nil && err.Error() != failed { // a full disk
				failed = err.Error()
				p.log.Error("cannot recover a server yet; retrying", "reason", err)
			}
		}
		if now.PID != known {
			known = now.PID
			if err := state.WriteFile(filepath.Join(p.dir, toolFile), []byte(strconv.Itoa(known))); err != nil {
				p.log.Warn("cannot write the PID file of a recovery", "reason", err)
			}
		}
		if !retry.Sleep(ctx, 50*time.Millisecond) {
			return nil
		}
	}
}

// ReadRecoveryLog returns the end of what the program has said when it made a server one of its own the last time.
func (s *Set) ReadRecoveryLog(name string, most int64) ([]byte, error) {
	all, _ := filepath.Glob(filepath.Join(s.dir, name, jobPrefix+"*")) // the pattern is well-formed
	if len(all) == 0 {
		return nil, nil
	}
	return jobs.ReadLog(all[len(all)-1], most)
}

// read returns what the program says of a recovery.
func read(o *jobs.Outcome) *Recovery {
	r := &Recovery{Problem: o.Problem}
	if r.Problem != "" {
		return r
	}
	if err := json.Unmarshal([]byte(o.Output), r); err != nil {
		return &Recovery{Problem: fmt.Sprintf("parse the output of \"quorate recover\": %v", err)}
	}
	return r
}
