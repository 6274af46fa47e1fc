package host

import (
	"fmt"
	"net"
	"os"
	"strings"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/manager/state"
)

// This file derives a server's configuration file from the cluster state. Package control applies
// the same settings to running servers.

// Ports of the system database.
const (
	SystemPort     = 9444
	SystemLinkPort = 9445
)

// Config returns the configuration file of a database's member on a machine.
func (h *Host) Config(s *state.State, d *state.Database, machine int) string {
	at := s.Machines[machine]
	// The initial nodes include departing members. They may be the only ones with the data, and a
	// new member that did not know them would bootstrap an empty database.
	var first []string
	for _, member := range d.Members {
		if other := s.Machines[member.Machine]; other != nil {
			first = append(first, other.Host(d.PortOf(member)))
		}
	}
	if own := d.MemberOn(machine); d.ID == state.System && s.Recovery != nil && own.Recover == 0 {
		// No data survived. Bootstrap an empty system database, which then receives the state.
		first = []string{at.Host(SystemPort)}
	}
	port := d.PortOf(d.MemberOn(machine))
	if d.Adoption != nil {
		for _, node := range d.Adoption.Nodes {
			first = append(first, node.Address)
		}
	}
	lines := append([]string{
		fmt.Sprintf("port %d", at.Port(port)),
		"bind " + bindAddresses(at.Address),
		"cluster-announce-ip " + at.Address,
		"protected-mode no",
		"quorate-metrics-port 0",
		"quorate-initial-nodes " + strings.Join(first, " "),
		"masterauth " + d.Secret,
		"availability-zone " + config.Quote(at.Zone),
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
			lines = append(lines, fmt.Sprintf("%s %d", awaitDirective, int(admissionTimeout.Seconds())))
		}
	}
	for _, set := range append(SharedSettings(&d.Wanted), OwnSettings(d, d.MemberOn(machine), h.Dir)...) {
		lines = append(lines, set[0]+" "+config.Quote(set[1]))
	}
	return strings.Join(lines, "\n") + "\n"
}

// bindAddresses returns the value of the bind directive. A machine with a loopback address, such as
// 127.0.0.2, binds only to that address, so that several can use the same ports on one computer.
func bindAddresses(address string) string {
	if ip := net.ParseIP(address); ip != nil && ip.IsLoopback() {
		return address
	}
	return "* -::*"
}

// SharedSettings returns the directives that all members of a database have in common.
func SharedSettings(w *state.Wanted) [][2]string {
	all := [][2]string{{"maxmemory", fmt.Sprint(w.Memory())}, {"maxmemory-policy", w.Eviction}, {"appendfsync", w.Sync}}
	if r := w.Region; r.Name != "" {
		all = append(all, [2]string{"quorate-region-secret", r.Secret}, [2]string{"quorate-region-tls", map[bool]string{true: "yes", false: "no"}[w.TLS]})
	}
	if r := w.Region; r.Of != "" { // a secondary region must accept no writes before it joins
		all = append(all, [2]string{"quorate-region", r.Name}, [2]string{"quorate-region-of", r.Of})
	}
	return all
}

// OwnSettings returns the directives that are set on each member separately. dir is the manager's
// directory on the member's machine.
func OwnSettings(d *state.Database, member *state.Member, dir string) [][2]string {
	w, shown := &d.Wanted, serverCertFiles(&d.Wanted, dir)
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
	all := append([][2]string{{"tls-ca-cert-file", clientCAFile(d, dir)}, {"tls-cert-file", shown.Certificate}, {"tls-key-file", shown.Key},
		{"maxclients", fmt.Sprint(clients)}, {"tls-auth-clients", auth}, {"quorate-client-tls", tls}}, RoleSettings(d, member)...)
	if w.Region.Name != "" && state.ReleaseFrom07(d.Release) {
		all = append(all, [2]string{"quorate-region-open", map[bool]string{true: "yes", false: "no"}[w.Region.Open]})
	}
	if d.ID != state.System && state.ReleaseFrom09(d.Release) {
		all = append(all, [2]string{"quorate-memory-limit", fmt.Sprint(ProcessMemory(w))})
	}
	return all
}

// ProcessMemory returns the memory limit of a database's servers in bytes, or 0 if it has none.
// That is what a replica reserves, plus memory that any server may need briefly, for its clients
// and for large commands. A witness gets as much, because it may have to load the data.
func ProcessMemory(w *state.Wanted) int64 {
	const shared, largest = 512 << 20, 1 << 60
	if w.Memory() == 0 {
		return 0
	}
	return 2*min(w.Memory(), largest) + shared
}

// RoleSettings returns the part of OwnSettings that depends on whether the member is a witness.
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

// writeClientCAs writes the certificates against which a database verifies clients, if it has any.
// Servers reload the file when it changes.
func (h *Host) writeClientCAs(d *state.Database) error {
	if len(d.Wanted.Certificates) == 0 {
		return nil
	}
	text, path := strings.Join(d.Wanted.Certificates, "\n")+"\n", clientCAFile(d, h.Dir)
	if old, err := os.ReadFile(path); err == nil && string(old) == text {
		return nil
	}
	return state.WriteFile(path, []byte(text))
}
