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
		"database change a --client-password --no-client-password": "cannot be combined with --no-client-password",
		"database add-password a --memory 1gb":                     "does not change settings",
		"database upgrade a --client-password":                     "does not change settings",
		"database add-password a --askpass":                        "QUORATE_MANAGER_PASSWORD",
		"database change a":                                        "nothing to change",
		"database create a --client-password my-secret":            "--client-password takes no value, it prompts for the password",
		"status nodes --askpass my-secret":                         "--askpass takes no value, it prompts for the password",
		"database create a --replication yes":                      "--wait=false",
		"database create a --memory 1xb":                           "expected a size, such as 1gb",
		"database change a --memory=":                              "expected a size, such as 1gb",
		"database change a --memory gb":                            "expected a size, such as 1gb",
		"--memory gb":                                              "expected a size, such as 1gb",
		"database delete a":                                        "add --yes",
		"adopt 127.0.0.1:6379":                                     "--name is missing",
		"node maintenance 2":                                       "missing argument on|off",
		"copy move 101":                                            "--to MACHINE is required",
		"copy failover x":                                          `invalid shard ID "x"`,
		"sso set":                                                  "where NAME is one of issuer",
		"sso test ann":                                             "sso test: unexpected argument",
		"group create a --dn x":                                    "--role is missing",
		"nonsense":                                                 "expected create, join, machine",
	} {
		err := execute(t.Context(), strings.Fields("manager "+line), io.Discard, io.Discard)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "my-secret") {
			t.Errorf("%s: %v, want %q in it", line, err, want)
		}
	}
}
