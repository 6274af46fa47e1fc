package config

// TLS holds the TLS directives, for clients and for connections between nodes.
type TLS struct {
	Port        int64  // tls-port; 0 disables it
	Clients     string // quorate-client-tls, for TLS on the ordinary port: no, optional or required
	Cluster     bool   // use TLS between nodes
	Replication bool   // use TLS to replicate from another server
	AuthClients string // no, yes or optional
	AuthUser    string // off, or CN: the certificate names the user

	// File names, to be resolved with Settings.Path, and the passphrases of the keys.
	CACertFile, CACertDir                     string
	CertFile, KeyFile, KeyPass                string
	ClientCertFile, ClientKeyFile, ClientPass string
	PeerCertFile, PeerKeyFile, PeerCACertFile string // between nodes; if empty, the files above apply

	// NodeNames lists the certificate names that identify a node, in addition to the nodes' hosts.
	NodeNames []string

	Protocols           string // TLS versions, separated by spaces
	Ciphers             string // of TLS 1.2 and before, separated by colons
	CipherSuites        string // of TLS 1.3, separated by colons
	PreferServerCiphers bool
	SessionCaching      bool
	SessionCacheSize    int64
	SessionCacheTimeout int64 // seconds
}

// Announce is the address that this node advertises to other nodes and clients. A zero field leaves
// the detected value in place.
type Announce struct {
	IP, Hostname, Zone     string
	Port, TLSPort, BusPort int64
	// Endpoint selects how redirects identify a node: ip, hostname or unknown-endpoint.
	Endpoint string
}
