package config

import (
	"errors"
	"net"
)

// Region are the directives by which a database is in several regions; package regions does that.
type Region struct {
	Name, Of  string
	Secret    string
	Addresses []string
	TLS       bool
	Open      bool // unauthenticated clients may write even if the primary region has a password
}

// RegionSecret is the name of the directive whose value is a secret.
const RegionSecret = "quorate-region-secret"

// shortestRegionSecret is what makes guessing hopeless for who has seen a region prove that it knows the secret.
const shortestRegionSecret = 16

// regionsTable lists them.
var regionsTable = []directive{
	{name: "quorate-region", def: `""`,
		value: text(func(s *Settings) *string { return &s.Region.Name }),
		doc:   "Name with which a database that has never had [regions](regions.md) becomes one: the first, or with `quorate-region-of` another. Afterwards `REGIONS` changes them. Empty: it does nothing by itself."},
	{name: "quorate-region-of", def: `""`,
		value: scalar[string]{at: func(s *Settings) *string { return &s.Region.Of }, parse: regionAddress, format: asIs, file: Quote},
		doc:   "HOST:PORT of a region whose database this one joins as `quorate-region`. Until it has the data clients get `-LOADING`."},
	{name: RegionSecret, def: `""`,
		value: scalar[string]{at: func(s *Settings) *string { return &s.Region.Secret }, parse: regionSecret, format: asIs, file: Quote},
		doc:   "Secret that all regions of a database have, of 16 characters or more. Who knows it reads and writes everything, whatever the users are. It is never sent. Empty: no region is heard."},
	{name: "quorate-region-addresses", def: `""`, flags: multi | quoted,
		value: quotedWords{func(s *Settings) *[]string { return &s.Region.Addresses }, anyNumber},
		doc:   "HOST:PORT at which other regions reach this one, as clients would; there can be several. Empty: those of its nodes."},
	{name: "quorate-region-tls", def: "no",
		value: boolean(func(s *Settings) *bool { return &s.Region.TLS }),
		doc:   "Whether other regions are spoken to with TLS, and told the ports that have it. The secret shows who is at the other end, so regions needn't know each other's CA."},
	{name: "quorate-region-open", def: "no",
		value: boolean(func(s *Settings) *bool { return &s.Region.Open }),
		doc:   "Whether clients without a password or certificate may write in this region although the primary region requires authentication. With `no` they get `-NOPERM`."},
}

func regionAddress(addr string) (string, error) {
	if host, port, err := net.SplitHostPort(addr); addr != "" && (err != nil || host == "" || port == "") {
		return "", errors.New("argument must be HOST:PORT")
	}
	return addr, nil
}

func regionSecret(secret string) (string, error) {
	if secret != "" && len(secret) < shortestRegionSecret {
		return "", errors.New("the secret must have 16 characters or more")
	}
	return secret, nil
}
