package admin

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/transport"
)

// secretConfigs lists the directives that Redis calls sensitive, and Quorate's own secrets. SLOWLOG
// and MONITOR redact their values. CONFIG GET shows them only to users who may run CONFIG SET,
// because +config|get would otherwise reveal the passwords of other users.
var secretConfigs = []string{"masteruser", "masterauth", "primaryuser", "primaryauth", "requirepass", "tls-key-file-pass", "tls-client-key-file-pass",
	config.LDAPBindPassword, config.RegionSecret}

// hidesPaths reports whether file paths must be hidden from the session's user. This is the case if
// a program such as the manager operates the server (CLIENT OPERATOR-TERM), and the user is only a
// tenant who may not run CONFIG SET.
func (a *Admin) hidesPaths(s *transport.Session) bool {
	return a.Node != nil && a.Node.Map().OperatorTerm > 0 && !s.MaySetConfig()
}

// shownConfig returns the values of directives as the session's user may see them.
func (a *Admin) shownConfig(s *transport.Session, pairs []config.Pair, patterns []string) ([]config.Pair, error) {
	if s.MaySetConfig() {
		return omitStalePassword(pairs, patterns, s.Server().Users())
	}
	for i := range pairs {
		if slices.Contains(secretConfigs, strings.ToLower(pairs[i].Name)) || hasPath(pairs[i]) && a.hidesPaths(s) {
			pairs[i].Value = ""
		}
	}
	return pairs, nil
}

// hasPath reports whether a directive's value contains an absolute path.
func hasPath(p config.Pair) bool {
	switch strings.ToLower(p.Name) {
	case "quorate-archive":
		return filepath.IsAbs(strings.TrimPrefix(p.Value, "@"))
	case "quorate-archive-recipient":
		return slices.ContainsFunc(strings.Fields(p.Value), func(word string) bool { return filepath.IsAbs(strings.TrimPrefix(word, `"`)) })
	}
	return filepath.IsAbs(p.Value)
}
