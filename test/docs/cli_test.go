package docs

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/tool"
)

const cliIntro = `# Command-line reference

This page describes every command of the ` + "`quorate`" + ` program. It is generated from the command tree by ` + "`go test ./test/docs -update`" + `. The same text is available as ` + "`quorate COMMAND --help`" + `, and in the packages as manual pages such as ` + "`man quorate-cluster-status`" + `. For the server's directives, see [Configuration](configuration.md).

## Conventions

- Options can come before or after a command's arguments. You can write ` + "`--name value` or `--name=value`" + `, with one dash or two.
- To turn off an on/off option, attach the value: ` + "`--wait=false`" + `.
- To pass an argument that starts with a dash, put ` + "`--`" + ` before it.
- In commands that connect to a server, ` + "`-h HOST` names the host, as in `redis-cli`. On its own, `-h`" + ` shows the help.
- ` + "`quorate cli` and `quorate rladmin`" + ` follow the syntax of the programs that they replace instead.
- A command that fails exits with status 1 and prints the error to standard error. [quorate lock](#quorate-lock) and [quorate manager status](#quorate-manager-status) have further exit statuses.
- To set up shell completion, see [quorate completion](#quorate-completion).

`

// TestCLIDocument compares docs/cli.md with the command tree: go test ./test/docs -update writes it.
func TestCLIDocument(t *testing.T) {
	want := cliPage()
	if *update {
		if err := os.WriteFile(filepath.Join(root, "docs/cli.md"), []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if read(t, "docs/cli.md") != want {
		t.Error("docs/cli.md differs from the command tree; go test ./test/docs -update writes it")
	}
}

// cliPage renders the reference. Each set of connection options is listed once, at the end.
func cliPage() string {
	var b strings.Builder
	b.WriteString(cliIntro)
	connections := map[string][]tool.Option{}
	for _, d := range tool.Program().All() {
		title := strings.TrimSpace("quorate " + d.Name)
		fmt.Fprintf(&b, "%s %s\n\n%s.\n\n", strings.Repeat("#", 2+strings.Count(d.Name, " ")), title, markdown(d.Summary))
		fmt.Fprintf(&b, "```text\n%s\n```\n\n", strings.Join(d.Synopsis(), "\n"))
		for paragraph := range strings.SplitSeq(d.Details, "\n\n") {
			if strings.HasPrefix(paragraph, "  ") {
				fmt.Fprintf(&b, "```text\n%s\n```\n\n", strings.ReplaceAll(paragraph[2:], "\n  ", "\n"))
			} else if paragraph != "" {
				b.WriteString(markdown(paragraph) + "\n\n")
			}
		}
		for _, alias := range d.Aliases {
			fmt.Fprintf(&b, "Alias: `%s`.\n\n", alias)
		}
		if len(d.Words) > 0 {
			b.WriteString("| Command | Description |\n|---|---|\n")
			for _, w := range d.Words {
				fmt.Fprintf(&b, "| [`%s`](#quorate-%s) | %s |\n", w.Name, strings.ReplaceAll(w.Name, " ", "-"), markdown(w.Summary))
			}
			b.WriteString("\n")
		}
		writeOptions(&b, d.OwnOptions())
		if options := d.ConnectionOptions(); len(options) > 0 {
			kind := "server"
			if strings.HasPrefix(d.Name, "manager") {
				kind = "manager"
			}
			fmt.Fprintf(&b, "It also takes the [%s connection options](#%[1]s-connection-options).\n\n", kind)
			if len(options) > len(connections[kind]) {
				connections[kind] = slices.Clone(options)
			}
		}
		fmt.Fprintf(&b, "```sh\n%s\n```\n\n", d.Example)
	}
	b.WriteString("## Server connection options\n\nIn place of `--server`, `backup` has `--from`, `restore` has `--to` and `verify` has `--against`. Only `lock` and `changes` have `--fallback` and this form of `--db`.\n\n")
	writeOptions(&b, connections["server"])
	b.WriteString("## Manager connection options\n\n")
	writeOptions(&b, connections["manager"])
	return strings.TrimSuffix(b.String(), "\n")
}

// writeOptions writes a table of options, if there are any.
func writeOptions(b *strings.Builder, options []tool.Option) {
	if len(options) == 0 {
		return
	}
	b.WriteString("| Option | Description |\n|---|---|\n")
	for _, o := range options {
		fmt.Fprintf(b, "| `%s` | %s. |\n", o.Synopsis(), markdown(o.Summary))
	}
	b.WriteString("\n")
}

// helpCode matches what help text shows as code: quoted text, options, URLs and variables.
var helpCode = regexp.MustCompile(`"[^"]+"|\B--?[a-z][\w=-]*|\w+://[^\s,)]*[^\s,.)]|\b(?:QUORATE|REDISCLI)_\w+|\S+[*=]\S*[^\s,.]|\w+:\*|~/\S+|\B@FILE`)

// markdown converts plain help text.
func markdown(text string) string {
	text = helpCode.ReplaceAllStringFunc(text, func(code string) string { return "`" + strings.Trim(code, `"`) + "`" })
	return strings.ReplaceAll(text, "|", `\|`)
}
