package machine

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/quorate/quorate/manager/actions"
	"github.com/quorate/quorate/manager/jobs"
	"github.com/quorate/quorate/manager/logs"
	"github.com/quorate/quorate/manager/servers"
	"github.com/quorate/quorate/manager/state"
)

// localLogs reads the server logs, slow logs and job logs of this machine. Logs stay on the machine
// that wrote them, so other managers request them from its peerServer.
type localLogs struct {
	*core
	servers *servers.Set
	jobs    *actions.Runner
}

// logTimeout is the timeout for reading a log.
const logTimeout = 5 * time.Second

// runsHere returns an error unless server belongs to a user database on this machine.
func (l *localLogs) runsHere(server string) error {
	s := l.State()
	for _, d := range s.Databases {
		if at := d.MemberOn(l.Machine()); at != nil && d.ID != state.System && serverName(d.ID, at) == server {
			return nil
		}
	}
	return fmt.Errorf("server %.80q does not exist on this machine", server)
}

func (l *localLogs) serverLog(server string, most int) (string, error) {
	if err := l.runsHere(server); err != nil {
		return "", err
	}
	// Jobs use the same layout.
	b, err := jobs.ReadLog(filepath.Join(l.opt.Dir, "servers", server), int64(most))
	return string(b), err
}

func (l *localLogs) slowCommands(ctx context.Context, server string, most int) (all []logs.Slow, err error) {
	if err := l.runsHere(server); err != nil {
		return nil, err
	}
	c := l.servers.Operator(server)
	if c == nil {
		return nil, errors.New("its server is not running")
	}
	ctx, cancel := context.WithTimeout(ctx, logTimeout)
	defer cancel()
	found, err := c.SlowLogGet(ctx, int64(most)).Result()
	for _, one := range found {
		all = append(all, logs.Slow{Time: one.Time.UTC(), Duration: one.Duration.Microseconds(), Command: one.Args, Client: one.ClientAddr, Name: one.ClientName, Machine: l.Machine()})
	}
	return all, err
}

// maxJobLogBytes is how much of a job's log is shown, in bytes.
const maxJobLogBytes = 256 << 10

func (l *localLogs) jobLog(a *state.Action) (string, error) {
	if a.Job != nil {
		b, err := l.jobs.ReadLog(a.ID, maxJobLogBytes)
		return string(b), err
	}
	d := l.State().Databases[a.Databases[0]]
	if d == nil || d.MemberOn(l.Machine()) == nil {
		return "", nil // The log was deleted with the database.
	}
	b, err := l.servers.ReadRecoveryLog(serverName(d.ID, d.MemberOn(l.Machine())), maxJobLogBytes)
	return string(b), err
}
