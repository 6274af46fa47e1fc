package machine

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"strconv"
	"time"

	"github.com/quorate/quorate/manager/jobs"
	"github.com/quorate/quorate/manager/logs"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// What servers write, and which commands they found slow, is on their machines. Their managers read it for others.

// logsIn is how long a machine may take to say what it has.
const logsIn = 5 * time.Second

// Events returns what has happened in the cluster, the newest first.
func (o Operator) Events(ctx context.Context, most int, since, until time.Time) ([]system.Event, error) {
	return o.m.Events(ctx, most, since, until)
}

// ServerLog returns the end of what a member's server has written.
func (o Operator) ServerLog(ctx context.Context, d *state.Database, at *state.Member, most int) (text string, err error) {
	if at.Machine == o.m.Machine() {
		return o.m.serverLog(serverName(d.ID, at), most)
	}
	return text, o.fetch(ctx, http.MethodGet, "/serverlog", d, at, most, &text)
}

// SlowCommands returns the newest slow commands of a member.
func (o Operator) SlowCommands(ctx context.Context, d *state.Database, at *state.Member, most int) (all []logs.Slow, err error) {
	if at.Machine == o.m.Machine() {
		return o.m.slowCommands(ctx, serverName(d.ID, at), most)
	}
	return all, o.fetch(ctx, http.MethodGet, "/slowlog", d, at, most, &all)
}

// ForgetSlow has a member forget them.
func (o Operator) ForgetSlow(ctx context.Context, d *state.Database, at *state.Member) error {
	_, err := o.m.operate(ctx, o.m.State(), d, at, []any{"SLOWLOG", "RESET"})
	return err
}

// fetch asks the manager beside a member about its server.
func (o Operator) fetch(ctx context.Context, method, path string, d *state.Database, at *state.Member, most int, out any) error {
	ctx, cancel := context.WithTimeout(ctx, logsIn)
	defer cancel()
	q := url.Values{"server": {serverName(d.ID, at)}, "most": {strconv.Itoa(most)}}
	return o.m.peers.ask(ctx, o.m.State().Machines[at.Machine], method, path+"?"+q.Encode(), nil, out)
}

// runsHere returns why a server isn't one of this machine, nil if it is.
func (m *Manager) runsHere(server string) error {
	s := m.State()
	for _, d := range s.Databases {
		if at := d.MemberOn(m.Machine()); at != nil && d.ID != state.System && serverName(d.ID, at) == server {
			return nil
		}
	}
	return fmt.Errorf("server %.80q does not exist on this machine", server)
}

func (m *Manager) serverLog(server string, most int) (string, error) {
	if err := m.runsHere(server); err != nil {
		return "", err
	}
	b, err := jobs.ReadLog(filepath.Join(m.opt.Dir, "servers", server), int64(most)) // the same files as those of jobs
	return string(b), err
}

func (m *Manager) slowCommands(ctx context.Context, server string, most int) (all []logs.Slow, err error) {
	if err := m.runsHere(server); err != nil {
		return nil, err
	}
	c := m.servers.Operator(server)
	if c == nil {
		return nil, errors.New("its server is not running")
	}
	ctx, cancel := context.WithTimeout(ctx, logsIn)
	defer cancel()
	found, err := c.SlowLogGet(ctx, int64(most)).Result()
	for _, one := range found {
		all = append(all, logs.Slow{Time: one.Time.UTC(), Duration: one.Duration.Microseconds(), Command: one.Args, Client: one.ClientAddr, Name: one.ClientName, Machine: m.Machine()})
	}
	return all, err
}

func (d door) serveLog(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	most, err := strconv.Atoi(q.Get("most"))
	var v any
	switch {
	case err != nil || most < 1 || most > maxMessage:
		err = errors.New("most: invalid or out of range")
	case r.URL.Path == "/slowlog":
		v, err = d.slowCommands(r.Context(), q.Get("server"), most)
	default:
		v, err = d.serverLog(q.Get("server"), most)
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	answer(w, v)
}
