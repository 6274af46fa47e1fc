package sentinelapi

import (
	"fmt"
	"strings"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/transport"
)

// This file has a Sentinel's ROLE and INFO, and ROLE on the client port of a follower.
//
// Client libraries verify the role of each address that they get. For writes, they get the leader.
// Some read from replicas and verify them with ROLE (Predis, rueidis), so followers reply "slave".
// INFO and HELLO call every node a master, because all accept writes and some libraries use INFO to
// decide whether they may write to a configured address (StackExchange.Redis). A library that
// verifies replicas with INFO (ioredis with the role "slave") therefore finds none and must do
// without. Reads return the same results on all nodes.

// role implements ROLE.
func (s handlers) role(c *transport.Session, _ [][]byte) {
	all := s.all()
	c.Array(2)
	c.BulkString("sentinel")
	c.Array(len(all))
	for _, of := range all {
		c.BulkString(of.name)
	}
}

// WrapRole changes the ROLE entry in commands to reply "slave" while another node leads.
func (s *Embedded) WrapRole(commands []*transport.Command) {
	for _, c := range commands {
		if c.Name != "ROLE" {
			continue
		}
		leads := c.Run
		c.Run = func(session *transport.Session, args [][]byte) {
			v, known := s.view()
			if !known || v.master.node.ID == v.self {
				leads(session, args)
				return
			}
			state := "connected"
			if !v.master.down.IsZero() {
				state = "connect"
			}
			host, port := s.clientAddr(v.master.node, session.TLS())
			session.Array(5)
			session.BulkString("slave")
			session.BulkString(host)
			session.Int(int64(port))
			session.BulkString(state)
			session.Int(int64(s.status().Applied))
		}
	}
}

// section is one section of INFO.
type section struct {
	name  string
	write func(*transport.Session, *infoText)
}

// infoText collects the reply to INFO.
type infoText struct{ strings.Builder }

func (t *infoText) add(name string, value any) {
	fmt.Fprintf(t, "%s:%s\r\n", name, oneLine.Replace(fmt.Sprint(value)))
}

// oneLine prevents a user-supplied value from looking like a separate field.
var oneLine = strings.NewReplacer("\r", " ", "\n", " ")

// info returns a handler for INFO [section ...] with the given sections.
func (s handlers) info(sections []section) func(*transport.Session, [][]byte) {
	return func(c *transport.Session, args [][]byte) {
		want := map[string]bool{}
		for _, a := range args[1:] {
			want[strings.ToLower(string(a))] = true
		}
		all := len(want) == 0 || want["all"] || want["everything"] || want["default"]
		var out infoText
		for _, section := range sections {
			if !all && !want[strings.ToLower(section.name)] {
				continue
			}
			if out.Len() > 0 {
				out.WriteString("\r\n")
			}
			fmt.Fprintf(&out, "# %s\r\n", section.name)
			section.write(c, &out)
		}
		c.Verbatim("txt", out.String())
	}
}

// infoSections returns the INFO sections of a data node's Sentinel port.
func (s *Embedded) infoSections() []section {
	return []section{
		s.host.serverSection((*config.Settings).EffectiveMetricsPort),
		s.host.section("Clients"),
		s.host.section("CPU"),
		{"Sentinel", handlers{s}.infoSentinel(nil)},
	}
}

// infoSentinel returns the writer of the section Sentinel. state returns the script counts and the
// failure simulation flags. If it is nil, all are zero.
func (s handlers) infoSentinel(state func() (running, queued int, fails int64)) func(*transport.Session, *infoText) {
	return func(c *transport.Session, f *infoText) {
		running, queued, fails := 0, 0, int64(0)
		if state != nil {
			running, queued, fails = state()
		}
		var lines []string
		for _, of := range s.all() {
			v, known := of.view()
			if !known {
				continue
			}
			status := "ok"
			switch {
			case v.agreed || v.master.node.Failed && v.host == "":
				status = "odown"
			case !v.master.down.IsZero():
				status = "sdown"
			}
			host, port := of.clientAddr(v.master.node, s.overTLS(c))
			lines = append(lines, fmt.Sprintf("name=%s,status=%s,address=%s:%d,slaves=%d,sentinels=%d",
				of.name, status, host, port, len(v.replicas()), len(v.otherSentinels())+1))
		}
		f.add("sentinel_masters", len(lines))
		f.add("sentinel_tilt", 0)
		f.add("sentinel_tilt_since_seconds", -1)
		f.add("sentinel_running_scripts", running)
		f.add("sentinel_scripts_queue_length", queued)
		f.add("sentinel_simulate_failure_flags", fails)
		for i, line := range lines {
			f.add(fmt.Sprintf("master%d", i), line)
		}
	}
}
