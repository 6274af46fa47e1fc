package tool

import (
	"io"
	"strings"
	"testing"
)

// TestManagerMisused: who types something wrong is told what, and no password is shown.
func TestManagerMisused(t *testing.T) {
	for line, want := range map[string]string{
		"database": "missing command: expected list, create, change, add-password, remove-password, upgrade",
		"database change a --client-password --no-client-password": "exclude each other",
		"database add-password a --memory 1gb":                     "changes nothing else",
		"database upgrade a --client-password":                     "changes nothing else",
		"database add-password a --askpass":                        "QUORATE_MANAGER_PASSWORD",
		"database change a":                                        "what is to change",
		"database create a --client-password my-secret":            "--client-password takes no value, it prompts for the password",
		"status nodes --askpass my-secret":                         "--askpass takes no value, it prompts for the password",
		"database create a --replication yes":                      "--wait=false",
		"database create a --memory 1xb":                           "it isn't a number of bytes, such as 1gb",
		"database change a --memory=":                              "it isn't a number of bytes, such as 1gb",
		"database change a --memory gb":                            "it isn't a number of bytes, such as 1gb",
		"--memory gb":                                              "it isn't a number of bytes, such as 1gb",
		"database delete a":                                        "add --yes",
		"adopt 127.0.0.1:6379":                                     "--name NAME",
		"node maintenance 2":                                       "missing argument on|off",
		"copy move 101":                                            "--to names the machine",
		"copy failover x":                                          "isn't the number of a shard",
		"sso set":                                                  "what is to change? The names are issuer",
		"sso test ann":                                             "sso test: unexpected argument",
		"group create a --dn x":                                    "which role",
		"nonsense":                                                 "expected create, join, machine",
	} {
		err := execute(t.Context(), strings.Fields("manager "+line), io.Discard, io.Discard)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "my-secret") {
			t.Errorf("%s: %v, want %q in it", line, err, want)
		}
	}
}
