package config

import (
	"errors"
	"net"
)

// Region holds the directives for multi-region replication, which package regions implements.
type Region struct {
	Name, Of  string
	Secret    string
	Addresses []string
	TLS       bool
	Open      bool // unauthenticated clients may write even if the primary region has a password
}

// RegionSecret is the name of the directive whose value is a secret.
const RegionSecret = "quorate-region-secret"

// minRegionSecretLen protects the secret against offline guessing by someone who has observed the
// authentication between regions.
const minRegionSecretLen = 16

// regionsTable lists the directives for regions.
var regionsTable = []directive{
	{name: "quorate-region", def: `""`,
		value: text(func(s *Settings) *string { return &s.Region.Name }),
		doc: "The name under which this database becomes a [region](regions.md) at first setup. It " +
			"becomes the first region, or joins an existing one if `quorate-region-of` is set. The " +
			"directive applies only to a database that has never had regions; use the `REGIONS` " +
			"command for later changes. If empty, no region is set up automatically."},
	{name: "quorate-region-of", def: `""`,
		value: scalar[string]{at: func(s *Settings) *string { return &s.Region.Of }, parse: regionAddress, format: asIs, file: Quote},
		doc: "The address (`HOST:PORT`) of an existing region. This database joins it under the name " +
			"in `quorate-region`. Clients get `LOADING` errors until the data has been copied. Leave " +
			"it empty in the first region."},
	{name: RegionSecret, def: `""`,
		value: scalar[string]{at: func(s *Settings) *string { return &s.Region.Secret }, parse: regionSecret, format: asIs, file: Quote},
		doc: "The secret that all regions of a database share, at least 16 characters long. It is " +
			"never sent over the network. Anyone who knows it can read and write all data, regardless " +
			"of ACLs. If empty, connections from other regions are rejected."},
	{name: "quorate-region-addresses", def: `""`, flags: multi | quoted,
		value: quotedWords{func(s *Settings) *[]string { return &s.Region.Addresses }, anyNumber},
		doc: "The client addresses (`HOST:PORT`, separated by spaces) at which other regions reach " +
			"this one. If empty, the addresses of this region's nodes are used. Set it if other " +
			"regions cannot reach those addresses directly."},
	{name: "quorate-region-tls", def: "no",
		value: boolean(func(s *Settings) *bool { return &s.Region.TLS }),
		doc: "Whether to connect to other regions with TLS and advertise this region's TLS ports to " +
			"them (`yes` or `no`). The shared secret authenticates the other side, so with " +
			"`tls-auth-clients no`, regions do not need to trust each other's CA."},
	{name: "quorate-region-open", def: "no",
		value: boolean(func(s *Settings) *bool { return &s.Region.Open }),
		doc: "Whether clients without a password or certificate may write in this region even though " +
			"the primary region requires authentication (`yes` or `no`). With `no`, their writes are " +
			"rejected with `NOPERM`."},
}

func regionAddress(addr string) (string, error) {
	if host, port, err := net.SplitHostPort(addr); addr != "" && (err != nil || host == "" || port == "") {
		return "", errors.New("argument must be HOST:PORT")
	}
	return addr, nil
}

func regionSecret(secret string) (string, error) {
	if secret != "" && len(secret) < minRegionSecretLen {
		return "", errors.New("the secret must be at least 16 characters long")
	}
	return secret, nil
}
