package host

import (
	"context"
	"fmt"
	"net"

	"github.com/quorate/quorate/manager/shards"
	"github.com/quorate/quorate/manager/state"
)

// This file has operations on this machine's database servers and ports. Managers administer a
// server through the manager of its own machine, which has a privileged ("operator") connection to
// it. A member is one server process of a database.

// Operation is a list of commands that a manager sends to a server. Term is the leading manager's
// term, or 0 for commands that need no fencing.
type Operation struct {
	Server   string  `json:"server"`
	Term     int64   `json:"term"`
	Commands [][]any `json:"commands"`
}

// Outcome is the reply to one command.
type Outcome struct {
	Text  string `json:"text"`
	Error string `json:"error,omitempty"`
}

// Operate runs commands on a local server, and stops at the first that fails.
func (h *Host) Operate(ctx context.Context, o *Operation) ([]Outcome, error) {
	c := h.Servers.Operator(o.Server)
	if c == nil {
		return nil, fmt.Errorf("server %s does not exist", o.Server)
	}
	conn := c.Conn()
	defer conn.Close()
	if o.Term > 0 {
		// Fence off earlier leading managers, however late their commands arrive.
		if err := conn.Do(ctx, "CLIENT", "OPERATOR-TERM", o.Term).Err(); err != nil {
			return nil, err
		}
	}
	var all []Outcome
	for _, args := range o.Commands {
		v, err := conn.Do(ctx, args...).Result()
		one := Outcome{Text: fmt.Sprint(v)}
		if err != nil {
			one = Outcome{Error: err.Error()}
		}
		if all = append(all, one); err != nil {
			break
		}
	}
	return all, nil
}

// PortTaken returns why a database cannot use a port on this machine, or "" if it can. The
// corresponding port for connections between members must be free too.
func PortTaken(at *state.Machine, port int) string {
	for _, one := range []int{port, port + state.LinkPorts} {
		l, err := net.Listen("tcp", at.Host(one))
		if err != nil {
			return fmt.Sprintf("port %d is in use on node %d, but a database on port %d needs it: %v", at.Port(one), at.ID, at.Port(port), err)
		}
		_ = l.Close() // only a probe
	}
	return ""
}

// Wake restarts the local members of multi-member databases that know no primary, so that they load
// their peers' new addresses. Members that know one keep running, and learn addresses from each
// other.
func (h *Host) Wake(ctx context.Context, s *state.State, id int) {
	for _, d := range s.Databases {
		member := d.RunsOn(id)
		if member == nil || len(d.Members) == 1 {
			continue
		}
		c := h.Servers.Operator(state.ServerName(d.ID, member))
		if c == nil { // It reads the new addresses when it starts.
			continue
		}
		if now, err := shards.Ask(ctx, c); err == nil && len(now.Groups) > 0 && now.Groups[0].Leader != "" {
			continue
		}
		if err := h.Servers.Restart(state.ServerName(d.ID, member)); err != nil {
			h.Log.Error("cannot restart a server", "database", d.Wanted.Name, "reason", err)
		}
	}
}
