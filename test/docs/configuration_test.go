package docs

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/quorate/quorate/config"
)

const configuration = "../../docs/configuration.md"

// TestConfigurationDocument compares docs/configuration.md with the table of directives:
// go test ./test/docs -update writes it.
func TestConfigurationDocument(t *testing.T) {
	want := renderConfiguration()
	if *update {
		if err := os.WriteFile(configuration, want, 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	got, err := os.ReadFile(configuration)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, want) {
		t.Error("docs/configuration.md is not what the table of directives says; go test ./test/docs -update writes it")
	}
}

// configurationIntro opens the page. The anchors are those of the published headings.
const configurationIntro = "# Configuration\n" +
	"\n" +
	"This page is the reference for all configuration directives. It is generated from the " +
	"source code by `go test ./test/docs -update`; do not edit it by hand.\n" +
	"\n" +
	"Set directives in a configuration file (`quorate path/to/redis.conf`), or on the command " +
	"line after the file name (`--directive value`). Sizes accept the suffixes `kb`, `mb` and " +
	"`gb` (powers of 1024) and `k`, `m` and `g` (powers of 1000). The " +
	"[glossary](modes.md#words) defines terms such as shard and plain mode.\n" +
	"\n" +
	"You can change many directives at runtime with `CONFIG SET`, and save the changes to the " +
	"file with `CONFIG REWRITE`. Each entry shows how `CONFIG SET` applies:\n" +
	"\n" +
	"- **all nodes**: in a cluster or a plain server with several nodes, the change " +
	"applies to all nodes at once. See also " +
	"[`quorate-cluster-settings`](#quorate-cluster-settings).\n" +
	"- **this node**: the change applies only to the node that receives the command.\n" +
	"- **protected**: the change is allowed only if `enable-protected-configs` permits it.\n" +
	"- **not supported**: you can set the directive only at startup.\n" +
	"\n" +
	"The directives are in five groups:\n" +
	"\n" +
	"- [Quorate directives](#quorate-directives)\n" +
	"- [Redis directives](#redis-directives)\n" +
	"- [Directives that have no effect](#directives-that-have-no-effect)\n" +
	"- [Directives that accept only their " +
	"default](#directives-that-accept-only-their-default)\n" +
	"- [Directives from other Redis and Valkey " +
	"versions](#directives-from-other-redis-and-valkey-versions)\n"

func renderConfiguration() []byte {
	var own, redis, inert, refused, foreign, foreignInert []config.Info
	for _, d := range (&config.Options{}).Describe() {
		if d.Instead != "" {
			d.Doc += " Not supported: " + d.Instead + "."
		}
		switch {
		case d.Foreign && d.Cosmetic:
			foreignInert = append(foreignInert, d)
		case d.Foreign:
			foreign = append(foreign, d)
		case strings.HasPrefix(d.Name, "quorate-"):
			own = append(own, d)
		case d.DefaultOnly:
			refused = append(refused, d)
		case d.Cosmetic:
			inert = append(inert, d)
		default:
			redis = append(redis, d)
		}
	}
	var b bytes.Buffer
	b.WriteString(configurationIntro)

	directiveSection(&b, "our-own", "Quorate directives",
		"These directives exist only in Quorate. `CONFIG GET 'quorate-*'` shows their values.")
	directiveEntries(&b, own)

	directiveSection(&b, "rediss", "Redis directives",
		"These directives come from Redis or Valkey. Differences from Redis 7.0.15 are noted.")
	directiveEntries(&b, redis)

	directiveSection(&b, "accepted-without-effect", "Directives that have no effect",
		"Quorate accepts these directives so that existing configuration files load unchanged.")
	b.WriteString("\n| Directive | Default | `CONFIG SET` | Notes |\n|---|---|---|---|\n")
	for _, d := range inert {
		fmt.Fprintf(&b, "| `%s` | `%s` | %s | %s |\n", d.Name, d.Default, setScope(d), cell(d.Doc))
	}

	directiveSection(&b, "refused-but-for-the-default", "Directives that accept only their default",
		"Quorate does not implement these features, and rejects any value other than the default.")
	directiveEntries(&b, refused)

	directiveSection(&b, "of-other-versions", "Directives from other Redis and Valkey versions",
		"Quorate also loads the configuration files of Redis 2.6 to 8 and of Valkey. The "+
			"following directives do not exist in Redis 7.0, and `CONFIG` does not show them. A "+
			"directive marked as not supported is accepted only with its default. If it has no "+
			"default, it is always rejected.")
	directiveEntries(&b, foreign)
	b.WriteString("\n### Ignored directives from other versions\n\n| Directive | Notes |\n|---|---|\n")
	for _, d := range foreignInert {
		fmt.Fprintf(&b, "| `%s` | %s |\n", d.Name, cell(d.Doc))
	}
	return b.Bytes()
}

// directiveSection writes a heading that is also reachable by its previously published ID.
func directiveSection(b *bytes.Buffer, id, title, intro string) {
	fmt.Fprintf(b, "\n<a id=%q></a>\n\n## %s\n\n%s\n", id, title, intro)
}

// directiveEntries writes one entry, with its own heading, for each directive.
func directiveEntries(b *bytes.Buffer, all []config.Info) {
	paragraphs := strings.NewReplacer("\n", "\n\n")
	for _, d := range all {
		fmt.Fprintf(b, "\n### `%s`\n\n", d.Name)
		if d.Default != "" {
			fmt.Fprintf(b, "Default: `%s`. ", d.Default)
		}
		fmt.Fprintf(b, "`CONFIG SET`: %s.", setScope(d))
		if len(d.Aliases) > 0 {
			fmt.Fprintf(b, " Alias: `%s`.", strings.Join(d.Aliases, "`, `"))
		}
		fmt.Fprintf(b, "\n\n%s\n", paragraphs.Replace(d.Doc))
		if d.Differs != "" {
			fmt.Fprintf(b, "\n**Differences from Redis:** %s\n", paragraphs.Replace(d.Differs))
		}
	}
}

// setScope describes how CONFIG SET applies to a directive.
func setScope(d config.Info) string {
	scope := "this node"
	if d.Everywhere {
		scope = "all nodes"
	}
	switch {
	case d.Immutable:
		return "not supported"
	case d.Protected:
		return scope + ", protected"
	}
	return scope
}
