package config

import (
	"strings"
	"testing"
)

// TestSuggestion checks that only an unknown directive with a few close matches gets a suggestion.
func TestSuggestion(t *testing.T) {
	for line, want := range map[string]string{
		"tls-clutser yes":          "Did you mean tls-cluster?",
		"Quorate-Inital-Nodes a:1": "Did you mean quorate-initial-nodes?",
		"prot 7000":                "Did you mean port or protected-mode or proto-max-bulk-len?",
		"tls yes":                  "", // Too many directives begin with it.
		"no-such-directive yes":    "",
		"rename-command config":    "",
	} {
		_, err := Load(Invocation{Options: line}, nil, Options{})
		if err == nil {
			t.Fatalf("%q was accepted", line)
		}
		_, got, found := strings.Cut(err.Error(), errBadDirective.Error())
		if !found || strings.TrimSpace(got) != want {
			t.Errorf("%q: got %q, want the suggestion %q", line, err, want)
		}
	}
}
