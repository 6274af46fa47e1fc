package remote

import (
	"strings"
	"testing"
)

func TestPortHints(t *testing.T) {
	for text, want := range map[string]string{
		"the port of a database cannot be changed":              "omit --port",
		"port 12000 is in use by another database or a manager": "choose another port",
	} {
		if got := Next(&Refusal{Code: "port_unavailable", Text: text}); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}
