package host

import (
	"fmt"
	"net"
	"os"
	"strings"

	"github.com/quorate/quorate/manager/state"
)

// How a server is configured: as an operator would do it by hand. The same values are set on running servers (package control).

// Ports of the system database.
const (
	SystemPort     = 9444
	SystemLinkPort = 9445
)

// Config returns the lines of a member's file.
func (h *Host) Config(s *state.State, d *state.Database, machine int) string {
	at := s.Machines[machine]
	// All members, also those that are to leave: they may be the only ones that have the data, and a new one that didn't know them would begin
	// an empty database.
	var first []string
	for _, member := range d.Members {
		if other := s.Machines[member.Machine]; other != nil {
			first = append(first, other.Host(d.PortOf(member)))
		}
	}
	if own := d.MemberOn(machine); d.ID == state.System && s.Recovery != nil && own.Recover == 0 {
		first = []string{at.Host(SystemPort)} // there is no data: it begins an empty database, which gets the state
	}
	port := d.PortOf(d.MemberOn(machine))
	if d.Adoption != nil {
		for _, node := range d.Adoption.Nodes {
			first = append(first, node.Address)
		}
	}
	lines := append([]string{
		fmt.Sprintf("port %d", at.Port(port)),
		"bind " + listens(at.Address),
		"cluster-announce-ip " + at.Address,
		"protected-mode no",
		"quorate-metrics-port 0",
		"quorate-initial-nodes " + strings.Join(first, " "),
		"masterauth " + d.Secret,
		"availability-zone " + quoted(at.Zone),
	}, h.certificates(s, d)...)
	if d.ID == state.System {
		lines = append(lines, fmt.Sprintf("cluster-port %d", at.Port(SystemLinkPort)), "user default off")
	} else {
		if d.Wanted.Cluster {
			lines = append(lines, "cluster-enabled yes")
		}
		lines = append(lines, fmt.Sprintf("cluster-port %d", at.Port(port+state.LinkPorts)),
			fmt.Sprintf("quorate-initial-groups %d", d.Wanted.Shards), "user default "+strings.Join(h.DefaultUser(&d.Wanted), " "))
		if state.ReleaseFrom06(d.Release) {
			lines = append(lines, fmt.Sprintf("%s %d", awaitDirective, int(waitsFor.Seconds())))
		}
	}
	for _, set := range append(SharedSettings(&d.Wanted), OwnSettings(d, d.MemberOn(machine), h.Dir)...) {
		lines = append(lines, set[0]+" "+quoted(set[1]))
	}
	return strings.Join(lines, "\n") + "\n"
}

// listens returns what a server binds to: machines that are only addresses of this one, as 127.0.0.2, may have the same ports.
func listens(address string) string {
	if ip := net.ParseIP(address); ip != nil && ip.IsLoopback() {
		return address
	}
	return "* -::*"
}

func quoted(text string) string { return `"` + text + `"` }

// SharedSettings returns those that all members of a database have in common.
func SharedSettings(w *state.Wanted) [][2]string {
	all := [][2]string{{"maxmemory", fmt.Sprint(w.Memory())}, {"maxmemory-policy", w.Eviction}, {"appendfsync", w.Sync}}
	if r := w.Region; r.Name != "" {
		all = append(all, [2]string{"quorate-region-secret", r.Secret}, [2]string{"quorate-region-tls", map[bool]string{true: "yes", false: "no"}[w.TLS]})
	}
	if r := w.Region; r.Of != "" { // it takes no write of its own before it has joined
		all = append(all, [2]string{"quorate-region", r.Name}, [2]string{"quorate-region-of", r.Of})
	}
	return all
}

// OwnSettings returns those that each member of a database has by itself. dir is that of its machine's manager.
func OwnSettings(d *state.Database, member *state.Member, dir string) [][2]string {
	w, shown := &d.Wanted, shownTo(&d.Wanted, dir)
	clients := w.Clients
	if clients == 0 {
		clients = 10000
	}
	tls, auth := "no", "no"
	if w.TLS {
		tls = "required"
	}
	if len(w.Certificates) > 0 {
		auth = "yes"
	}
	all := append([][2]string{{"tls-ca-cert-file", clientsFile(d, dir)}, {"tls-cert-file", shown.Certificate}, {"tls-key-file", shown.Key},
		{"maxclients", fmt.Sprint(clients)}, {"tls-auth-clients", auth}, {"quorate-client-tls", tls}}, RoleSettings(d, member)...)
	if w.Region.Name != "" && state.ReleaseFrom07(d.Release) {
		all = append(all, [2]string{"quorate-region-open", map[bool]string{true: "yes", false: "no"}[w.Region.Open]})
	}
	return all
}

// RoleSettings returns those of them that depend on whether the member is a witness.
func RoleSettings(d *state.Database, member *state.Member) [][2]string {
	if member.Witness {
		return [][2]string{{"save", ""}, {"quorate-witness", "yes"}}
	}
	var save []string
	for _, p := range d.Wanted.Save {
		save = append(save, fmt.Sprint(p.Seconds, p.Writes))
	}
	all := [][2]string{{"save", strings.Join(save, " ")}}
	if d.ID != state.System && state.ReleaseFrom06(d.Release) {
		all = append(all, [2]string{"quorate-witness", "no"})
	}
	return all
}

// writeClients writes the certificates that clients of a database can show, if it has any. Servers read them again when they change.
func (h *Host) writeClients(d *state.Database) error {
	if len(d.Wanted.Certificates) == 0 {
		return nil
	}
	text, path := strings.Join(d.Wanted.Certificates, "\n")+"\n", clientsFile(d, h.Dir)
	if old, err := os.ReadFile(path); err == nil && string(old) == text {
		return nil
	}
	return state.WriteFile(path, []byte(text))
}
