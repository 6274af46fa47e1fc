package sentinelapi

import (
	"fmt"
	"strings"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/transport"
)

// What a Sentinel says of itself: ROLE and INFO. And ROLE on the client port of a data node, where one that follows says so.
//
// Libraries look for the role that they expect of an address that they were given. For writes they get that of the node that
// leads. Some read from replicas, by default or on demand, and check by ROLE that it is one (Predis, rueidis). INFO and HELLO
// call every node a master, as all take writes: by INFO others decide whether they may write to a node whose address they
// have from the configuration (StackExchange.Redis). So who checks a replica by INFO finds none (ioredis with the role
// "slave"), and has to go without: reads of all nodes are the same.

// role implements ROLE.
func (s sentinelCommands) role(c *transport.Session, _ [][]byte) {
	all := s.all()
	c.Array(2)
	c.BulkString("sentinel")
	c.Array(len(all))
	for _, of := range all {
		c.BulkString(of.name)
	}
}

// WrapRole has ROLE among the commands of the client port say "slave" where another node leads.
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
			host, port := s.place(v.master.node, session.TLS())
			session.Array(5)
			session.BulkString("slave")
			session.BulkString(host)
			session.Int(int64(port))
			session.BulkString(state)
			session.Int(int64(s.answer().Applied))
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

// info returns INFO [section ...] with the sections that a Sentinel has.
func (s sentinelCommands) info(sections []section) func(*transport.Session, [][]byte) {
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
		{"Sentinel", sentinelCommands{s}.infoSentinel(nil)},
	}
}

// infoSentinel writes the section Sentinel. state says how many scripts run, how many there are, and what failures are
// simulated; nil: nothing of this.
func (s sentinelCommands) infoSentinel(state func() (running, queued int, fails int64)) func(*transport.Session, *infoText) {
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
			host, port := of.place(v.master.node, s.overTLS(c))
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
