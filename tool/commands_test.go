package tool

import (
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/quorate/quorate/config"
)

// parseOnly takes a command line as far as execute does, but does not run the command.
func parseOnly(root *cobra.Command, args ...string) (cmd *cobra.Command, words []string, err error) {
	cmd, rest, err := respell(root, args)
	if err != nil || cmd.DisableFlagParsing {
		return cmd, rest, err
	}
	if err := cmd.ParseFlags(rest); err != nil {
		return cmd, nil, flagError(cmd, err)
	}
	if words = cmd.Flags().Args(); cmd.Flags().Changed("help") {
		return cmd, words, nil
	}
	return cmd, words, cmd.ValidateArgs(words)
}

// helpOf returns what a command prints for --help.
func helpOf(t *testing.T, path string) string {
	t.Helper()
	var out strings.Builder
	if err := execute(t.Context(), strings.Fields(path+" --help"), &out, io.Discard); err != nil {
		t.Errorf("%s --help: %v", path, err)
	}
	return out.String()
}

// exampleCommands returns the arguments of each call of the program in an example.
func exampleCommands(t *testing.T, example string) (all [][]string) {
	for line := range strings.Lines(example) {
		_, line, found := strings.Cut(strings.SplitN(line, "# ", 2)[0], "quorate")
		if !found {
			continue
		}
		line, _, _ = strings.Cut(strings.NewReplacer(" > ", "\n", " | ", "\n", ")\n", "\n").Replace(line), "\n")
		args, err := config.Split(line)
		if err != nil {
			t.Errorf("%s: %v", line, err)
		}
		all = append(all, args)
	}
	return all
}

// TestEveryCommandIsDocumented checks that each command has a summary, described options and an
// example of itself, and that each example parses and uses only options that help lists.
func TestEveryCommandIsDocumented(t *testing.T) {
	all := Program().All()
	if len(all) < 120 {
		t.Errorf("only %d commands", len(all))
	}
	for _, d := range all {
		if d.Summary == "" || len(d.Summary) > 76 || strings.Contains(d.Summary, "\n") || strings.HasSuffix(d.Summary, ".") {
			t.Errorf("%s: the summary must be one short line without a full stop: %q", d.Name, d.Summary)
		}
		for _, o := range d.Options {
			if o.Summary == "" || o.Summary[0] < 'A' || o.Summary[0] > 'Z' || slices.Contains([]string{"STRING", "INT", "FUNC"}, o.Value) {
				t.Errorf("%s %s needs a description that starts with a capital and names its `value`", d.Name, o.Name)
			}
		}
		shown := false
		for _, args := range exampleCommands(t, d.Example) {
			root := newRoot()
			if len(args) == 0 || child(root, args[0]) == nil { // the server
				if _, err := config.ParseArgs(args); err != nil || d.Name != "" {
					t.Errorf("%s: the example %q names no tool: %v", d.Name, args, err)
				}
				continue
			}
			cmd, words, err := parseOnly(root, args...)
			if err == nil && cmd.Name() == "cli" {
				_, _, err = parseCLI(words)
			}
			if err != nil {
				t.Errorf("%s: the example %q: %v", d.Name, args, err)
			}
			cmd.Flags().Visit(func(f *pflag.Flag) {
				if f.Hidden {
					t.Errorf("%s: the example %q uses the hidden option --%s", d.Name, args, f.Name)
				}
			})
			shown = shown || strings.HasPrefix(pathOf(cmd), d.Name)
		}
		if !shown {
			t.Errorf("%s has no example", d.Name)
		}
	}
}

// TestHelpWidth checks that help fits the terminal, except for parts that cannot be broken.
func TestHelpWidth(t *testing.T) {
	t.Setenv("COLUMNS", "60")
	for _, d := range Program().All()[1:] {
		inExamples := false
		for line := range strings.Lines(helpOf(t, d.Name)) {
			inExamples = line == "Examples:\n" || inExamples && (line[0] == ' ' || line == "\n")
			if len(line) > 61 && len(strings.Fields(line)) > 1 && (!inExamples || strings.Contains(line[7:], " --")) {
				t.Errorf("%s: too long: %q", d.Name, line)
			}
		}
	}
}

// TestHelpShowsOwnOptions checks that a verb does not list the options of its siblings, and that
// no password from the environment appears as a default.
func TestHelpShowsOwnOptions(t *testing.T) {
	t.Setenv("REDISCLI_AUTH", "hush")
	own, connection, _ := strings.Cut(helpOf(t, "manager database delete"), "\nConnection options:\n")
	if !strings.Contains(own, "--no-backup") || strings.Contains(own, "--memory") || strings.Contains(own, "--server") || !strings.Contains(connection, "--server") {
		t.Errorf("own options:\n%s\nconnection options:\n%s", own, connection)
	}
	if help := helpOf(t, "backup"); strings.Contains(help, "hush") {
		t.Errorf("help shows the password:\n%s", help)
	}
}

// releasedArguments are the released words that are arguments and not commands, with a command line
// that has them in place of %s.
var releasedArguments = map[string]string{
	"manager alerts":   "manager alerts mail ann %s",
	"manager database": "manager database regions db-1 %s",
	"manager machine":  "manager machine maintenance 1 %s",
	"manager status":   "manager status %s",
}

// TestReleasedSpellings gives the parser each tool, word and option that a release has listed in
// its help, and checks that each released environment variable is still read.
func TestReleasedSpellings(t *testing.T) {
	text, err := os.ReadFile("testdata/released.txt")
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	if len(lines) < 800 {
		t.Errorf("only %d lines", len(lines))
	}
	for _, line := range lines {
		fields := strings.Fields(line)
		path, last := fields[1:len(fields)-1], fields[len(fields)-1]
		switch fields[0] {
		case "tool":
			if _, ok := Find(last); !ok || helpOf(t, last) == "" {
				t.Errorf("%s is gone", line)
			}
		case "word":
			checkReleasedWord(t, path, last)
		case "option":
			checkReleasedOption(t, path, last)
		case "environment":
			checkReleasedVariable(t, last)
		default:
			t.Errorf("unknown line %q", line)
		}
	}
}

// checkReleasedWord checks that word is a subcommand of path, or an argument that it still knows.
func checkReleasedWord(t *testing.T, path []string, word string) {
	root := newRoot()
	if parent, err := helpTopic(root, path); err == nil && child(parent, word) != nil {
		if cmd, _, err := parseOnly(root, slices.Concat(path, []string{word, "--help"})...); err != nil || cmd != child(parent, word) {
			t.Errorf("%s %s leads to %q: %v", path, word, pathOf(cmd), err)
		}
		return
	}
	form := releasedArguments[strings.Join(path, " ")]
	if form == "" {
		t.Errorf("%s %s is gone", path, word)
		return
	}
	line := strings.Replace(form, "%s", word, 1)
	if regionActions[word] != "" {
		line += " value"
	} else if word == "promote" {
		line += " --yes"
	}
	// No manager runs in the directory, so a command line that is accepted fails when it connects.
	t.Setenv("QUORATE_MANAGER_SERVER", "")
	err := execute(t.Context(), append(strings.Fields(line), "--dir", "nobody"), io.Discard, io.Discard)
	if err == nil || !strings.Contains(err.Error(), "nobody") {
		t.Errorf("%s: %v", line, err)
	}
}

// checkReleasedOption checks that option parses with one dash and with two. If a release had it on
// a whole group, each verb that shared the group's parser must accept it, also before the verb.
func checkReleasedOption(t *testing.T, path []string, option string) {
	if path[0] == "cli" {
		if _, _, err := parseCLI([]string{"--tls", option, sampleValue(t, option), "ping"}); err != nil {
			t.Errorf("cli %s: %v", option, err)
		}
		return
	}
	root := newRoot()
	parent, err := helpTopic(root, path)
	if err != nil {
		t.Error(err)
		return
	}
	var targets []*cobra.Command
	if parent.Runnable() {
		targets = append(targets, parent)
	}
	ownParser := strings.Fields("regions backups restore test-restore export import slow log acl-log")
	for _, sub := range parent.Commands() {
		if len(path) == 2 && (parent.Name() != "database" || !slices.Contains(ownParser, sub.Name())) {
			targets = append(targets, sub)
		}
	}
	name := strings.TrimLeft(option, "-")
	for _, want := range targets {
		f := lookup(want, name)
		if f == nil {
			t.Errorf("%s %s is gone", pathOf(want), option)
			continue
		}
		value, verb := "false", []string(nil)
		given := []string{"--" + name}
		if takesValue(f) {
			value = sampleValue(t, option)
			given = append(given, value)
		}
		if want != parent {
			verb = []string{want.Name()}
		}
		for _, args := range [][]string{slices.Concat(path, verb, given), slices.Concat(path, []string{"-" + name + "=" + value}, verb)} {
			f.Changed = false
			cmd, rest, err := respell(root, args)
			if err == nil {
				err = cmd.ParseFlags(rest)
			}
			if err != nil || cmd != want || !f.Changed || cmd.Flags().NArg() > 0 {
				t.Errorf("%q leads to %q with %q: %v", args, pathOf(cmd), rest, err)
			}
		}
	}
	if len(targets) == 0 {
		t.Errorf("%s has no command for %s", path, option)
	}
}

// sampleValue returns a valid value for an option. "1" is a number, and also names a file.
func sampleValue(t *testing.T, option string) string {
	switch option {
	case "--keep", "--backup-every", "--backup-keep", "--since":
		return "24h"
	case "--set", "--weight":
		return "a=1"
	case "-u":
		return "redis://127.0.0.1:1"
	}
	if err := os.WriteFile("1", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	return "1"
}

// checkReleasedVariable checks that an environment variable reaches the connection settings.
func checkReleasedVariable(t *testing.T, name string) {
	t.Setenv(name, "from-the-environment")
	defer os.Unsetenv(name) // Setenv restores it when the test ends
	server, manager := access(newTestCall(io.Discard), "server"), newManagerFlags(newTestCall(io.Discard))
	_, _ = manager.client(t.Context(), false) // collects the settings, and does not connect
	got := map[string]string{
		"REDISCLI_AUTH": server.password, "QUORATE_MANAGER_DIR": manager.Dir, "QUORATE_MANAGER_SERVER": manager.Server,
		"QUORATE_MANAGER_USER": manager.User, "QUORATE_MANAGER_PASSWORD": manager.Password, "QUORATE_MANAGER_CACERT": manager.CAFile,
	}[name]
	if got != "from-the-environment" {
		t.Errorf("%s is not read: %q", name, got)
	}
}
