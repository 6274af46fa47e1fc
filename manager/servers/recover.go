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

// Recovery lets a server continue from its local data after its peers are permanently lost. The
// manager stops the server and runs "quorate recover", which makes it a standalone server.
//
// A recovery request (an "order") is a file in the server's directory, so it survives manager
// restarts and is executed before the server's next start. The command runs as a job (package
// jobs): a restarted manager finds it still running, or starts it again if it was interrupted.

const (
	orderFile   = "recover"     // the number of the pending request
	outcomeFile = "recovered"   // the last result: a Recovery in JSON
	toolFile    = "recover.pid" // the job's PID, for managers of earlier releases
	jobPrefix   = "recovery-"   // plus the request's number: the job's directory
	haltTimeout = 10 * time.Second
)

// Recovery is the result of a recovery request.
type Recovery struct {
	Order   int64     `json:"order"`
	Keys    int64     `json:"keys"`
	Written time.Time `json:"written"` // time of the last surviving write; zero if none or unknown
	Whole   bool      `json:"whole"`   // nothing is lost
	// Lost lists the slot ranges whose keys are all lost.
	Lost []struct {
		First int `json:"first"`
		Last  int `json:"last"`
	} `json:"lost_slots,omitempty"`
	// Problem is the reason why the recovery failed, or "".
	Problem string `json:"problem,omitempty"`
}

// Recover requests that a server be stopped and restarted without its peers. It does not wait.
// order is an increasing request number, which ensures that each request is executed only once.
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

// outcome returns the result of the last recovery of the server in dir, or nil if there was none.
func outcome(dir string) *Recovery {
	b, err := os.ReadFile(filepath.Join(dir, outcomeFile))
	r := &Recovery{}
	if err != nil || json.Unmarshal(b, r) != nil {
		return nil
	}
	return r
}

// order returns the number of the pending recovery request, or 0 if there is none.
func (p *process) order() int64 {
	b, err := os.ReadFile(filepath.Join(p.dir, orderFile))
	if err != nil {
		return 0
	}
	n, _ := strconv.ParseInt(string(b), 10, 64) // the file is written atomically
	return n
}

// recover executes a recovery request. If the manager exits before the result is recorded, the
// request stays pending.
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
			// The disk may be full. The server starts anyway, and the request stays pending.
			p.log.Error("cannot record the outcome of a recovery", "reason", err)
			return
		}
	}
	if err := os.Remove(filepath.Join(p.dir, orderFile)); err != nil {
		p.log.Error("cannot remove the recovery request file", "reason", err)
	}
}

// halt stops the server and any recovery process left by an earlier request or release. It reports
// whether all of them have exited.
func (p *process) halt(ctx context.Context, job string) bool {
	if err := endRecoveries(ctx, p.dir, job); err != nil {
		return false
	}
	tool := func() int {
		if jobs.Look(job).Running {
			return 0
		}
		b, err := os.ReadFile(filepath.Join(p.dir, toolFile))
		pid, _ := strconv.Atoi(string(b)) // 0 if missing or invalid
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
		if time.Since(began) > haltTimeout {
			signal = syscall.SIGKILL
		}
		if server != 0 {
			_ = p.send(server, signal) // it may have ended
		}
		retry.Sleep(ctx, 50*time.Millisecond)
	}
	return false
}

// endRecoveries stops and deletes all recovery jobs in a server's directory, except the job but.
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

// runTool runs "quorate recover" on the stopped server's data, and returns the result, or nil if
// ctx ends first.
func (p *process) runTool(ctx context.Context, job string) *Recovery {
	known, failed := 0, ""
	for {
		now := jobs.Look(job)
		if now.Outcome != nil {
			return parseRecovery(now.Outcome)
		}
		if !now.Running {
			err := jobs.Start(job, p.supervisor, jobs.Spec{Program: p.uses(), Args: []string{"recover", "--json", "--yes", "--dir", p.dir}})
			if err != nil && err.Error() != failed { // log a persistent error, such as a full disk, once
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

// ReadRecoveryLog returns the tail of the log of a server's last recovery.
func (s *Set) ReadRecoveryLog(name string, most int64) ([]byte, error) {
	all, _ := filepath.Glob(filepath.Join(s.dir, name, jobPrefix+"*")) // the pattern is well-formed
	if len(all) == 0 {
		return nil, nil
	}
	return jobs.ReadLog(all[len(all)-1], most)
}

// parseRecovery converts the outcome of a recovery job to a Recovery.
func parseRecovery(o *jobs.Outcome) *Recovery {
	r := &Recovery{Problem: o.Problem}
	if r.Problem != "" {
		return r
	}
	if err := json.Unmarshal([]byte(o.Output), r); err != nil {
		return &Recovery{Problem: fmt.Sprintf("parse the output of \"quorate recover\": %v", err)}
	}
	return r
}
