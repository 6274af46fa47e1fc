package tool

import (
	"io"
	"strings"
	"testing"
	"unsafe"

	"github.com/spf13/cobra"
)

// newTestCall returns a call of a command that has no options yet.
func newTestCall(progress io.Writer) *call {
	cmd := &cobra.Command{Use: "test", Args: checkWords}
	return &call{FlagSet: cmd.Flags(), cmd: cmd, out: io.Discard, progress: progress}
}

// parse reads the options of a call from newTestCall.
func parse(c *call, args []string) error {
	rest, err := respellOptions(c.cmd, args)
	if err != nil {
		return err
	}
	if err := c.Parse(rest); err != nil {
		return flagError(c.cmd, err)
	}
	return checkWords(c.cmd, c.Args())
}

func TestRespell(t *testing.T) {
	for line, want := range map[string]string{
		"backup -from x -to=y --force=false":             "backup: --from x --to y --force=false --",
		"backup -h x --p=1 -a -secret --to --":           "backup: --host x --port 1 --pass -secret --to -- --",
		"backup -h":                                      "backup: --help",
		"backup -to x -help":                             "backup: --help",
		"backup -a --help":                               "backup: --pass --help --",
		"cluster -h":                                     "cluster: --help",
		"cluster -h status":                              "cluster: --help",
		"cluster help add":                               "cluster add: --help",
		"cluster remove x -h":                            "cluster remove: --help",
		"cluster -h x -p 1 status":                       "cluster status: --host x --port 1 --",
		"cluster move 1 -to x 2 - --json":                "cluster move: --to x --json -- 1 2 -",
		"manager":                                        "manager: --",
		"manager -h":                                     "manager: --help",
		"manager --dir status":                           "manager: --dir status --",
		"manager node --wait=false remove 1":             "manager machine remove: --wait=false -- 1",
		"manager alerts --json":                          "manager alerts: --json --",
		"manager database --region log create list":      "manager database create: --region log -- list",
		"manager database --backup delete restore --yes": "manager database delete: --backup --yes -- restore",
		"manager database restore a --backup b":          "manager database restore: --backup b -- a",
		"manager database -- create help":                "manager database create: -- help",
		"manager acl create a -- -@all +get --json":      "manager acl create: --json -- a -@all +get",
		"manager acl create a -- -@all -- -json -get":    "manager acl create: -- a -@all -json -get",
		"manager job -x":                                 "manager job: -x",
		"cli -2 -h x set -- --help":                      "cli: -2 -h x set -- --help",
		"rladmin help -x":                                "rladmin: help -x",
	} {
		cmd, rest, err := respell(newRoot(), strings.Fields(line))
		if got := pathOf(cmd) + ": " + strings.Join(rest, " "); err != nil || got != want {
			t.Errorf("%s: %q, %v; want %q", line, got, err, want)
		}
	}
}

// TestValuesAreNotCopied checks what hide needs: a parsed value is the memory of the argument.
func TestValuesAreNotCopied(t *testing.T) {
	for _, args := range [][]string{{"-a", "hush"}, {"-a=hush"}, {"--pass=hush"}} {
		c, typed := newTestCall(io.Discard), args[len(args)-1]
		a := access(c, "from")
		if err := parse(c, args); err != nil || unsafe.StringData(a.password) != unsafe.StringData(typed[len(typed)-4:]) {
			t.Errorf("%q: the password is a copy: %v", args, err)
		}
	}
}

// TestUsageErrors checks suggestions, and that no error shows a possible password.
func TestUsageErrors(t *testing.T) {
	for line, want := range map[string]string{
		"cluster stauts":                                  `unknown command "stauts"; did you mean "status"?`,
		"cluster reb":                                     `did you mean "rebalance"?`,
		"manager databse list":                            `did you mean "database"?`,
		"help manager databse":                            `did you mean "database"?`,
		"manager database crate a":                        `did you mean "create"?`,
		"manager database create a --memroy 1gb":          `unknown option --memroy; did you mean "--memory"?`,
		"manager database delete a --memroy 1gb":          `unknown option --memroy (see`,
		"manager database --jsno list":                    `did you mean "--json"?`,
		"backup -form x":                                  `unknown option -form; did you mean "--from"?`,
		"backup --to x -h":                                "-h needs a value",
		"backup -p many":                                  `invalid value "many" for --port: must be an integer`,
		"cluster replace a":                               "missing argument NEW",
		"backup --pasword=hush":                           "unknown option --pasword",
		"backup -ahush":                                   "put a space before its value",
		"backup ---pass=hush":                             "unknown option",
		"manager database --askpass hush list":            "unknown command after the options",
		"manager database create a -client-password=hush": "takes no value",
		"manager status --askpass hush":                   "unknown section",
		"manager sso show --secret hush":                  "--secret takes no value",
		"crdb-cli crdb create --password a hush":          "unexpected argument",
	} {
		t.Setenv("QUORATE_MANAGER_DIR", t.TempDir())
		t.Setenv("QUORATE_MANAGER_SERVER", "")
		err := execute(t.Context(), strings.Fields(line), io.Discard, io.Discard)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hush") || strings.Contains(err.Error(), "\n") {
			t.Errorf("%s: %v, want %q", line, err, want)
		}
	}
}

// TestReasonAfterUsageError checks that the manager finds a reason however a job fails.
func TestReasonAfterUsageError(t *testing.T) {
	for _, line := range []string{"backup", "backup --nonsense", "backup --keep x", "restore word"} {
		var out strings.Builder
		err := execute(t.Context(), strings.Fields(line), &out, io.Discard)
		if err == nil || !strings.HasPrefix(out.String(), "reason: ") || strings.Count(out.String(), "\n") != 1 {
			t.Errorf("%s: %v, and prints %q", line, err, &out)
		}
	}
}
