package host

import (
	"context"
	"fmt"
	"net"

	"github.com/quorate/quorate/manager/shards"
	"github.com/quorate/quorate/manager/state"
)

// Operation is commands for a server, from the manager that leads.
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

// Operate has a server on this machine run commands, and stops at the first that fails.
func (h *Host) Operate(ctx context.Context, o *Operation) ([]Outcome, error) {
	c := h.Servers.Operator(o.Server)
	if c == nil {
		return nil, fmt.Errorf("server %s does not exist", o.Server)
	}
	conn := c.Conn()
	defer conn.Close()
	if o.Term > 0 {
		// Whoever led before can't change anything from here on, however late his commands arrive.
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

// PortTaken returns what is wrong with a database's port on this machine, "" if nothing is. The one by which its members are linked has to be free,
// too.
func PortTaken(at *state.Machine, port int) string {
	for _, one := range []int{port, port + state.LinkPorts} {
		l, err := net.Listen("tcp", at.Host(one))
		if err != nil {
			return fmt.Sprintf("port %d is in use on node %d, but a database on port %d needs it: %v", at.Port(one), at.ID, at.Port(port), err)
		}
		_ = l.Close() // it was only to see whether that works
	}
	return ""
}

// Wake starts servers again that find nobody. Those that are served go on: they learn addresses from each other.
func (h *Host) Wake(ctx context.Context, s *state.State, id int) {
	for _, d := range s.Databases {
		member := d.RunsOn(id)
		if member == nil || len(d.Members) == 1 {
			continue
		}
		c := h.Servers.Operator(state.ServerName(d.ID, member))
		if now, err := shards.Ask(ctx, c); err == nil && len(now.Groups) > 0 && now.Groups[0].Leader != "" {
			continue
		}
		if err := h.Servers.Restart(state.ServerName(d.ID, member)); err != nil {
			h.Log.Error("cannot restart a server", "database", d.Wanted.Name, "reason", err)
		}
	}
}
