package config

import (
	"errors"
	"strings"
	"unicode"
	"unicode/utf8"
)

// linksTable lists the directives for advertised addresses, authentication between nodes, and TLS.
var linksTable = []directive{
	// Advertised addresses.
	{name: "cluster-port", def: "0", flags: immutable,
		value: integer(0, 65535, func(s *Settings) *int64 { return &s.ClusterPort }),
		doc: "The TCP port for connections between nodes. `quorate-peer-port` has the same purpose and " +
			"takes precedence."},
	{name: "cluster-announce-ip", def: `""`, flags: needsHook,
		value: scalar[string]{at: func(s *Settings) *string { return &s.Announce.IP }, parse: parseAddress, format: asIs, file: Quote},
		doc: "The address that this node advertises to other nodes and to clients. If empty, the node " +
			"uses its entry in `quorate-initial-nodes`, or otherwise the address from which it " +
			"connects to other nodes."},
	{name: "cluster-announce-hostname", def: `""`, flags: needsHook,
		value: scalar[string]{at: func(s *Settings) *string { return &s.Announce.Hostname }, parse: parseHostname, format: asIs, file: Quote},
		doc: "The host name that this node advertises to clients (see " +
			"`cluster-preferred-endpoint-type`). Other nodes also use it to find this node after its " +
			"address changes."},
	{name: "cluster-announce-port", def: "0", flags: needsHook,
		value: integer(0, 65535, func(s *Settings) *int64 { return &s.Announce.Port }),
		doc:   "The port that this node advertises to clients without TLS. 0 means the value of `port`."},
	{name: "cluster-announce-tls-port", def: "0", flags: needsHook,
		value: integer(0, 65535, func(s *Settings) *int64 { return &s.Announce.TLSPort }),
		doc:   "The port that this node advertises to TLS clients. 0 means the value of `tls-port`."},
	{name: "cluster-announce-bus-port", def: "0", flags: needsHook,
		value: integer(0, 65535, func(s *Settings) *int64 { return &s.Announce.BusPort }),
		doc: "The port that this node advertises to other nodes. 0 means the port on which it listens " +
			"for them."},
	{name: "availability-zone", def: `""`, flags: needsHook,
		value: scalar[string]{at: func(s *Settings) *string { return &s.Announce.Zone }, parse: parseZone, format: asIs, file: Quote},
		doc: "The failure domain of this node, such as a rack or a data center. The replicas of each " +
			"shard are spread over as many zones as possible."},
	{name: "cluster-preferred-endpoint-type", def: "ip",
		value: enum(func(s *Settings) *string { return &s.Announce.Endpoint }, "ip", "hostname", "unknown-endpoint"),
		doc: "How `MOVED`, `CLUSTER SLOTS` and `CLUSTER SHARDS` identify nodes: `ip`, `hostname` or " +
			"`unknown-endpoint`. With `unknown-endpoint`, they omit the host, and clients keep using " +
			"the host to which they connected."},
	{name: "bind-source-addr", def: `""`, flags: needsHook,
		value: text(func(s *Settings) *string { return &s.BindSourceAddr }),
		doc: "The source address of connections to other nodes. If empty, the operating system chooses " +
			"it."},

	// Authentication between nodes.
	{name: "masterauth", others: []string{"primaryauth"}, def: `""`, flags: needsHook,
		value: text(func(s *Settings) *string { return &s.MasterAuth }),
		doc: "The shared secret with which nodes authenticate each other. They prove that they " +
			"know it without sending it. If empty, plain mode uses `requirepass`. " +
			"Without a secret, a node accepts only nodes on the same machine and nodes that present a " +
			"certificate (see `tls-cluster`).\n" +
			"It is also the password for a server from which this one replicates (`REPLICAOF`), if " +
			"that server requires one."},
	{name: "masteruser", others: []string{"primaryuser"}, def: `""`,
		value: text(func(s *Settings) *string { return &s.MasterUser }),
		doc: "The user name for a server from which this one replicates (`REPLICAOF`). Quorate nodes " +
			"do not use it among themselves, because they authenticate with the shared secret."},

	// TLS.
	{name: "tls-port", def: "0", flags: needsHook,
		value: integer(0, 65535, func(s *Settings) *int64 { return &s.TLS.Port }),
		doc:   "The TCP port for TLS clients. 0 disables the listener.",
		differs: "A client that stalls the handshake is disconnected after one minute, or sooner if the " +
			"number of pending handshakes reaches 2500 or half of `maxclients`. Clients that connect with TLS " +
			"are given the TLS ports of other nodes, as in Redis 7.2 and later."},
	{name: "tls-cluster", def: "no", flags: needsHook,
		value: boolean(func(s *Settings) *bool { return &s.TLS.Cluster }),
		doc: "Whether to use TLS between nodes, and for `MIGRATE` to other servers. Each node presents " +
			"its certificate, and only certificates of the cluster's nodes are accepted (see " +
			"`quorate-tls-node-names`)."},
	{name: "quorate-tls-node-names", def: `""`, flags: multi | needsHook,
		value: list{func(s *Settings) *[]string { return &s.TLS.NodeNames }, func([]string) error { return nil }},
		doc: "Additional names that identify a certificate as a node's certificate, separated by " +
			"spaces. The names in this node's own certificate and the hosts of the cluster's nodes " +
			"are always accepted. Set it if other nodes' certificates contain none of those names."},
	{name: "quorate-client-tls", def: "no", flags: needsHook,
		value: enum(func(s *Settings) *string { return &s.TLS.Clients }, "no", "optional", "required"),
		doc: "Whether clients use TLS on `port`: `no`, `optional` or `required`. With `optional`, each " +
			"client chooses, and the server detects TLS from the first byte. TLS on this port needs " +
			"the same certificate settings as `tls-port`.\n" +
			"A change does not affect existing connections, so you can use it to move a port to or " +
			"from TLS while the port is in use."},
	{name: "quorate-peer-tls-cert-file", def: `""`, flags: needsHook | alwaysApplied,
		value: text(func(s *Settings) *string { return &s.TLS.PeerCertFile }),
		doc: "The path of the certificate that this node presents to other nodes. Set it if nodes and " +
			"clients should see different certificates. If empty, `tls-cert-file` is used."},
	{name: "quorate-peer-tls-key-file", def: `""`, flags: needsHook | alwaysApplied,
		value: text(func(s *Settings) *string { return &s.TLS.PeerKeyFile }),
		doc: "The path of the private key for `quorate-peer-tls-cert-file`. If the key is encrypted, " +
			"its passphrase is `tls-key-file-pass`."},
	{name: "quorate-peer-tls-ca-cert-file", def: `""`, flags: needsHook | alwaysApplied,
		value: text(func(s *Settings) *string { return &s.TLS.PeerCACertFile }),
		doc: "The path of the CA certificates used to verify other nodes. Set it if nodes and clients " +
			"have different CAs. If empty, nodes are verified like clients, with `tls-ca-cert-file` " +
			"and `tls-ca-cert-dir`."},
	{name: "tls-replication", def: "no",
		value: boolean(func(s *Settings) *bool { return &s.TLS.Replication }),
		doc: "Whether to use TLS to a server from which this one replicates (`REPLICAOF`). Between the " +
			"nodes of a cluster, it is equivalent to `tls-cluster`, because one connection carries " +
			"both replication and cluster traffic."},
	{name: "tls-auth-clients", def: "yes", flags: needsHook,
		value: enum(func(s *Settings) *string { return &s.TLS.AuthClients }, "no", "yes", "optional"),
		doc: "Whether clients must present a certificate issued by a CA in `tls-ca-cert-file` or " +
			"`tls-ca-cert-dir`: `yes`, `no` or `optional`. With `optional`, a client may omit the " +
			"certificate, but one that it presents must be valid."},
	{name: "tls-auth-clients-user", def: "off", flags: lineOnly,
		value: enum(func(s *Settings) *string { return &s.TLS.AuthUser }, "off", "CN"),
		doc: "Whether a client certificate also logs the client in: `off` or `CN`. With `CN`, the " +
			"connection starts as the ACL user named by the certificate's common name, if that " +
			"user exists and is enabled."},
	{name: "tls-cert-file", def: `""`, flags: needsHook | alwaysApplied,
		value: text(func(s *Settings) *string { return &s.TLS.CertFile }),
		doc: "The server's certificate and its chain, as a PEM file. The file is reloaded when it " +
			"changes."},
	{name: "tls-key-file", def: `""`, flags: needsHook | alwaysApplied,
		value: text(func(s *Settings) *string { return &s.TLS.KeyFile }),
		doc:   "The private key for `tls-cert-file`, as a PEM file. It may be protected by a passphrase."},
	{name: "tls-key-file-pass", def: `""`, flags: needsHook,
		value: text(func(s *Settings) *string { return &s.TLS.KeyPass }),
		doc:   "The passphrase of `tls-key-file`. Leave it empty if the key is not encrypted."},
	{name: "tls-client-cert-file", def: `""`, flags: needsHook | alwaysApplied,
		value: text(func(s *Settings) *string { return &s.TLS.ClientCertFile }),
		doc: "The certificate that this server presents when it connects to other servers. If empty, " +
			"`tls-cert-file` is used. Nodes never use this directive for connections to each other."},
	{name: "tls-client-key-file", def: `""`, flags: needsHook | alwaysApplied,
		value: text(func(s *Settings) *string { return &s.TLS.ClientKeyFile }),
		doc:   "The private key for `tls-client-cert-file`."},
	{name: "tls-client-key-file-pass", def: `""`, flags: needsHook,
		value: text(func(s *Settings) *string { return &s.TLS.ClientPass }),
		doc:   "The passphrase of `tls-client-key-file`. Leave it empty if the key is not encrypted."},
	{name: "tls-ca-cert-file", def: `""`, flags: needsHook | alwaysApplied,
		value: text(func(s *Settings) *string { return &s.TLS.CACertFile }),
		doc: "The CA certificates used to verify the certificates of clients and other servers, as a " +
			"PEM file."},
	{name: "tls-ca-cert-dir", def: `""`, flags: needsHook | alwaysApplied,
		value: text(func(s *Settings) *string { return &s.TLS.CACertDir }),
		doc: "A directory of CA certificate files, used like `tls-ca-cert-file`. The files do not need " +
			"hashed names."},
	{name: "tls-dh-params-file", def: `""`, flags: cosmetic, value: inertText("tls-dh-params-file"),
		doc: "No effect: key exchange uses elliptic curves."},
	{name: "tls-protocols", def: `""`, flags: needsHook,
		value: text(func(s *Settings) *string { return &s.TLS.Protocols }),
		doc: "The enabled TLS versions, which must be consecutive. If empty, they are `TLSv1.2 " +
			"TLSv1.3`."},
	{name: "tls-ciphers", def: `""`, flags: needsHook,
		value: text(func(s *Settings) *string { return &s.TLS.Ciphers }),
		doc: "The cipher suites for TLS 1.2 and earlier, as an OpenSSL cipher string. Their order is " +
			"ignored: the server chooses the best suite that both sides support. If empty, the secure " +
			"suites are enabled."},
	{name: "tls-ciphersuites", def: `""`, flags: needsHook,
		value: text(func(s *Settings) *string { return &s.TLS.CipherSuites }),
		doc: "The cipher suites for TLS 1.3, separated by colons. You cannot disable individual " +
			"suites, so the value must be empty or list all three. Any list of TLS 1.3 suites is " +
			"accepted if the " +
			"highest version in `tls-protocols` is `TLSv1.2`."},
	{name: "tls-prefer-server-ciphers", def: "no", flags: cosmetic,
		value: boolean(func(s *Settings) *bool { return &s.TLS.PreferServerCiphers }),
		doc:   "No effect: the server chooses the suite that best fits the CPUs of both sides."},
	{name: "tls-session-caching", def: "yes", flags: needsHook,
		value: boolean(func(s *Settings) *bool { return &s.TLS.SessionCaching }),
		doc: "Whether clients may resume a TLS session when they reconnect, which makes the handshake " +
			"faster."},
	{name: "tls-session-cache-size", def: "20480", flags: cosmetic,
		value: integer(0, maxInt, func(s *Settings) *int64 { return &s.TLS.SessionCacheSize }),
		doc:   "No effect: clients store their own sessions as encrypted tickets."},
	{name: "tls-session-cache-timeout", def: "300", flags: needsHook,
		value: integer(0, maxInt, func(s *Settings) *int64 { return &s.TLS.SessionCacheTimeout }),
		doc:   "How long a TLS session can be resumed, in seconds. 0 means one week."},
}

var errLongAddress = errors.New("an address must be less than 256 characters")

// Error texts of Redis 7.0 for cluster-announce-hostname.
var (
	errLongHostname = errors.New("Hostnames must be less than 256 characters")
	errBadHostname  = errors.New("Hostnames may only contain alphanumeric characters, hyphens or dots")
)

var errBadZone = errors.New("a zone name must be a single line of less than 256 characters")

// parseZone validates a zone's name, which appears in a line of INFO and in the slot map.
func parseZone(arg string) (string, error) {
	if len(arg) >= 256 || strings.ContainsFunc(arg, unicode.IsControl) || !utf8.ValidString(arg) {
		return "", errBadZone
	}
	return arg, nil
}

// parseAddress limits the length of an advertised address, because it is stored in the slot map. No
// valid address is longer.
func parseAddress(arg string) (string, error) {
	if len(arg) >= 256 {
		return "", errLongAddress
	}
	return arg, nil
}

// IsHostname reports whether name is a valid, nonempty value for cluster-announce-hostname.
func IsHostname(name string) bool {
	_, err := parseHostname(name)
	return name != "" && err == nil
}

// parseHostname checks a host's name as Redis does.
func parseHostname(arg string) (string, error) {
	if len(arg) >= 256 {
		return "", errLongHostname
	}
	for _, c := range []byte(arg) {
		if c != '-' && c != '.' && (c < '0' || c > '9') && (c|0x20 < 'a' || c|0x20 > 'z') {
			return "", errBadHostname
		}
	}
	return arg, nil
}
