package admin

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/transport"
)

// secretConfigs are the directives that Redis calls sensitive. SLOWLOG and MONITOR don't show what CONFIG SET gives them, and CONFIG
// GET shows it only to who may change it: a user with +config|get would otherwise read the password of every other.
var secretConfigs = []string{"masteruser", "masterauth", "primaryuser", "primaryauth", "requirepass", "tls-key-file-pass", "tls-client-key-file-pass",
	config.LDAPBindPassword, config.RegionSecret}

// hidesPaths reports whether the session's user has no business on the machine: a program operates the server, for others (CLIENT
// OPERATOR-TERM), and he can't change it.
func (a *Admin) hidesPaths(s *transport.Session) bool {
	return a.Node != nil && a.Node.Map().OperatorTerm > 0 && !s.MaySetConfig()
}

// shownConfig returns the values of directives as the session's user may see them.
func (a *Admin) shownConfig(s *transport.Session, pairs []config.Pair, patterns []string) ([]config.Pair, error) {
	if s.MaySetConfig() {
		return truePassword(pairs, patterns, s.Server().Users())
	}
	for i := range pairs {
		if slices.Contains(secretConfigs, strings.ToLower(pairs[i].Name)) || filepath.IsAbs(pairs[i].Value) && a.hidesPaths(s) {
			pairs[i].Value = ""
		}
	}
	return pairs, nil
}
