package machine

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/quorate/quorate/manager/logs"
	"github.com/quorate/quorate/manager/requests"
	"github.com/quorate/quorate/manager/servers"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/survey"
	"github.com/quorate/quorate/manager/system"
	"github.com/quorate/quorate/manager/users"
)

// Operator gives feature packages, such as users, backups and crdb, access to the cluster state and
// to the servers on all machines. Each of them declares an interface with the methods that it uses.
type Operator struct {
	core     *core
	servers  *servers.Set
	peers    *peers
	logs     *localLogs
	keeper   *users.Keeper
	surveyor *survey.Surveyor
	requests *requests.Requests
}

// State returns the last known cluster state. The caller must not modify it.
func (o Operator) State() *state.State { return o.core.State() }

// Change edits the state and returns the new one once it is stored. edit may be called repeatedly,
// and returns no events if there is nothing to change.
func (o Operator) Change(ctx context.Context, who string, edit func(*state.State) ([]system.Event, error)) (*state.State, error) {
	return o.core.Change(ctx, who, edit)
}

// Command runs read-only commands on a member of a database and returns the replies.
func (o Operator) Command(ctx context.Context, s *state.State, d *state.Database, at *state.Member, commands ...[]any) ([]string, error) {
	return o.peers.Command(ctx, s, d, at, 0, commands)
}

// Operate runs commands that modify a member of a database, with the leading manager's term, and
// returns the replies.
func (o Operator) Operate(ctx context.Context, s *state.State, d *state.Database, at *state.Member, commands ...[]any) ([]string, error) {
	return o.peers.operate(ctx, s, d, at, commands...)
}

// Reachable returns the members of a database whose machines are up. The local member comes first,
// and departing members come last.
func (o Operator) Reachable(d *state.Database) (all []*state.Member) {
	for _, at := range d.AskedFirst() {
		switch {
		case !o.peers.Up(at.Machine):
		case at.Machine == o.core.Machine() && !at.Leaving:
			all = append([]*state.Member{at}, all...)
		default:
			all = append(all, at)
		}
	}
	return all
}

// SystemSocket returns the socket path of the local member of the system database.
func (o Operator) SystemSocket() string {
	member := o.State().Databases[state.System].MemberOn(o.core.Machine())
	if member == nil {
		return "" // The machine is leaving the cluster.
	}
	return o.servers.Socket(state.ServerName(state.System, member))
}

// Told returns the state revision up to which the databases have received their users. It returns 0
// if the leading manager does not respond.
func (o Operator) Told(ctx context.Context) int64 {
	s := o.core.State()
	if s.Leader == o.core.Machine() {
		return o.keeper.Reached(s)
	}
	r := &Report{}
	if o.peers.ask(ctx, s.Machines[s.Leader], http.MethodGet, o.peers.reportPath(false), nil, r) != nil {
		return 0
	}
	return r.Told
}

// Record writes an event to the cluster log in the background.
func (o Operator) Record(ctx context.Context, who string, e system.Event) {
	if o.core.ctx.Err() != nil {
		return
	}
	o.core.spawn(func() {
		if _, err := o.core.Change(ctx, who, func(*state.State) ([]system.Event, error) { return []system.Event{e}, nil }); err != nil {
			o.Complain("cannot write an event to the cluster log", err)
		}
	})
}

// Complain writes a warning to this manager's log.
func (o Operator) Complain(text string, why error) { o.core.opt.Log.Warn(text, "reason", why) }

// Authorities returns the PEM-encoded CAs of the cluster at address (HOST:PORT), once that cluster
// has proved that it knows the user's password.
func (Operator) Authorities(ctx context.Context, address, user, password string) (string, error) {
	answer, err := prove(ctx, address, ProofPath, user, password, joinMessage{})
	if err != nil {
		return "", err
	}
	return answer.Trusted, nil
}

// CreateDatabase adds a database to the desired state. See package requests.
func (o Operator) CreateDatabase(ctx context.Context, who string, id int, w state.Wanted, try bool, also ...requests.Also) (*state.Database, error) {
	return o.requests.CreateDatabase(ctx, who, id, w, try, also...)
}

// ChangeDatabase edits the desired state of a database. See package requests.
func (o Operator) ChangeDatabase(ctx context.Context, who string, id int, try bool, edit func(*state.Wanted) error, also ...requests.Also) (*state.Database, error) {
	return o.requests.ChangeDatabase(ctx, who, id, try, edit, also...)
}

// DeleteDatabase requests the deletion of a database. See package requests.
func (o Operator) DeleteDatabase(ctx context.Context, who string, id int) (*state.Database, error) {
	return o.requests.DeleteDatabase(ctx, who, id)
}

// Machine returns this machine's ID.
func (o Operator) Machine() int { return o.core.Machine() }

// Up reports whether a machine has responded recently.
func (o Operator) Up(machine int) bool { return o.peers.Up(machine) }

// Events returns entries of the cluster log, newest first.
func (o Operator) Events(ctx context.Context, most int, since, until time.Time) ([]system.Event, error) {
	return o.core.Events(ctx, most, since, until)
}

// LastKnownEvents returns the newest events that this manager has read. It needs no majority.
func (o Operator) LastKnownEvents() []system.Event { return o.core.cluster.Load().LastKnownEvents() }

// ServerLog returns the end of a member's server log.
func (o Operator) ServerLog(ctx context.Context, d *state.Database, at *state.Member, most int) (text string, err error) {
	if at.Machine == o.core.Machine() {
		return o.logs.serverLog(serverName(d.ID, at), most)
	}
	return text, o.fetch(ctx, http.MethodGet, "/serverlog", d, at, most, &text)
}

// SlowCommands returns the newest slow commands of a member.
func (o Operator) SlowCommands(ctx context.Context, d *state.Database, at *state.Member, most int) (all []logs.Slow, err error) {
	if at.Machine == o.core.Machine() {
		return o.logs.slowCommands(ctx, serverName(d.ID, at), most)
	}
	return all, o.fetch(ctx, http.MethodGet, "/slowlog", d, at, most, &all)
}

// ForgetSlow clears a member's slow log.
func (o Operator) ForgetSlow(ctx context.Context, d *state.Database, at *state.Member) error {
	_, err := o.peers.operate(ctx, o.core.State(), d, at, []any{"SLOWLOG", "RESET"})
	return err
}

// fetch requests a log from the manager on a member's machine.
func (o Operator) fetch(ctx context.Context, method, path string, d *state.Database, at *state.Member, most int, out any) error {
	ctx, cancel := context.WithTimeout(ctx, logTimeout)
	defer cancel()
	q := url.Values{"server": {serverName(d.ID, at)}, "most": {strconv.Itoa(most)}}
	return o.peers.ask(ctx, o.core.State().Machines[at.Machine], method, path+"?"+q.Encode(), nil, out)
}
