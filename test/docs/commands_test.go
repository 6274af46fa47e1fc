package docs

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/transport"
)

var update = flag.Bool("update", false, "write the documents instead of comparing them")

const (
	document = "../../docs/commands.md"
	// oracle is what COMMAND LIST of redis-server 7.0.15 prints, subcommands included.
	oracle = "testdata/redis-7.0.15-commands.txt"
)

// TestCommandsDocument compares docs/commands.md with the command table:
// go test ./test/docs -update writes it.
func TestCommandsDocument(t *testing.T) {
	redis := redisCommands(t)
	want := render(t, redis)
	if *update {
		if err := os.WriteFile(document, want, 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	got, err := os.ReadFile(document)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, want) {
		t.Error("docs/commands.md is not what the command table and INFO say; go test ./test/docs -update writes it")
	}
}

// redisCommands returns the names of Redis's commands, "object|freq" for a subcommand.
func redisCommands(t *testing.T) map[string]bool {
	data, err := os.ReadFile(oracle)
	if err != nil {
		t.Fatal(err)
	}
	names := map[string]bool{}
	for _, name := range strings.Fields(string(data)) {
		names[name] = true
	}
	if len(names) < 300 {
		t.Fatalf("%d commands in %s", len(names), oracle)
	}
	return names
}

type row struct {
	spec *command.Spec
	subs []*command.Spec
}

func render(t *testing.T, redis map[string]bool) []byte {
	table := transport.NewTable((&admin.Admin{}).Commands()...)
	groups, have := map[string][]row{}, map[string]bool{}
	for _, n := range table.All() {
		have[n.Spec.FullName()] = true
		r := row{spec: n.Spec}
		for _, s := range transport.Subcommands(n) {
			have[s.Spec.FullName()] = true
			r.subs = append(r.subs, s.Spec)
		}
		groups[n.Spec.Group] = append(groups[n.Spec.Group], r)
	}
	var missing, own []string
	for name := range redis {
		if !have[name] {
			missing = append(missing, name)
		}
	}
	for name := range have {
		if !redis[name] {
			own = append(own, name)
		}
	}

	var b bytes.Buffer
	fmt.Fprintf(&b, introduction, len(redis)-len(missing), len(redis))
	for _, group := range sortedKeys(groups) {
		renderGroup(&b, cmp.Or(group, "other"), groups[group])
	}
	renderInfo(t, &b)
	list(&b, "missing", "Missing Redis 7.0 commands", "Commands of Redis 7.0.15 that Quorate rejects as unknown:", missing)
	b.WriteString(unsupported)
	for _, f := range command.Absent {
		names := "`" + strings.Join(f.Names, "`, `") + "`"
		fmt.Fprintf(&b, "| %s | %s | %s |\n", strings.ReplaceAll(names, ".`", ".*`"), f.About, f.Why)
	}
	list(&b, "not-in-redis", "Commands beyond Redis 7.0", additional, own)
	return b.Bytes()
}

const (
	introduction = "# Commands\n\n" +
		"This page lists every command that Quorate supports, including %d of the %d commands and " +
		"subcommands of Redis 7.0.15. *Since* is the version of Redis or Valkey that introduced a " +
		"command. Quorate's own commands show 8.0.0, 8.4.0, or the Quorate release that added them. " +
		"The notes below each table describe how its commands differ from Redis. For " +
		"differences that affect many commands, see [Differences from Redis](divergence.md).\n\n" +
		"This page is generated from the command table by `go test ./test/docs -update`. Do not " +
		"edit it directly.\n"
	unsupported = "\n<a id=\"left-out\"></a>\n\n## Unsupported modules and data types\n\n" +
		"Quorate does not support the following commands of other servers. It replies " +
		"`ERR unknown command`, followed by an explanation.\n\n" +
		"| Commands | Feature | Reason |\n|---|---|---|\n"
	additional = "These commands come from later versions of Redis, come from Valkey, or are " +
		"specific to Quorate:"
)

// renderGroup writes the table of a command group, followed by the notes on its commands.
func renderGroup(b *bytes.Buffer, group string, rows []row) {
	slices.SortFunc(rows, func(a, b row) int { return cmp.Compare(a.spec.Name, b.spec.Name) })
	fmt.Fprintf(b, "\n## %s\n\n| Command | Since | Description |\n|---|---|---|\n", group)
	var sections strings.Builder
	for _, r := range rows {
		name, notes := "`"+r.spec.Name+"`", bullets("", r.spec.Differs)
		slices.SortFunc(r.subs, func(a, b *command.Spec) int { return cmp.Compare(a.Name, b.Name) })
		for i, s := range r.subs {
			name += []string{" ", ", "}[min(i, 1)] + s.Name
			if strings.Contains(s.Differs, "\n") {
				notes += "- `" + s.Name + "`:\n" + bullets("  ", s.Differs)
			} else if s.Differs != "" {
				notes += "- `" + s.Name + "`: " + s.Differs + "\n"
			}
		}
		description := cell(r.spec.Summary)
		if notes != "" {
			description += fmt.Sprintf(" See the [notes](#notes-on-%s).", strings.ReplaceAll(strings.ToLower(r.spec.Name), ".", ""))
			fmt.Fprintf(&sections, "\n### Notes on %s\n\n%s", r.spec.Name, notes)
		}
		fmt.Fprintf(b, "| %s | %s | %s |\n", name, r.spec.Since, description)
	}
	b.WriteString(sections.String())
}

// bullets returns a Markdown list with one item for each line of text.
func bullets(indent, text string) (items string) {
	for line := range strings.Lines(text) {
		items += indent + "- " + strings.TrimSuffix(line, "\n") + "\n"
	}
	return items
}

// cell returns text for a cell of a table, in which a line break is "<br>".
func cell(text string) string {
	return strings.NewReplacer("|", "\\|", "\n", "<br>").Replace(text)
}

// list writes a section that lists commands. id is the anchor under which it was first published.
func list(b *bytes.Buffer, id, title, what string, names []string) {
	slices.Sort(names)
	fmt.Fprintf(b, "\n<a id=%q></a>\n\n## %s\n\n%s\n\n", id, title, what)
	if len(names) == 0 {
		b.WriteString("None.\n")
		return
	}
	for _, n := range names {
		fmt.Fprintf(b, "- `%s`\n", strings.ToUpper(strings.ReplaceAll(n, "|", " ")))
	}
}

func sortedKeys[V any](m map[string]V) []string {
	keys := make([]string, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}
