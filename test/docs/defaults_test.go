package docs

import (
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/config"
)

// manual returns the pages that people write, by their names.
func manual(t *testing.T) map[string]string {
	pages := map[string]string{}
	for _, form := range []string{"*.md", "docs/*.md", "test/README.md"} {
		names, err := filepath.Glob(filepath.Join(root, form))
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range names {
			name, _ = filepath.Rel(root, name)
			if generated := []string{"docs/cli.md", "docs/commands.md", "docs/configuration.md", "docs/packages.md"}; !slices.Contains(generated, name) {
				pages[name] = read(t, name)
			}
		}
	}
	if len(pages) < 15 {
		t.Fatalf("only %d pages", len(pages))
	}
	return pages
}

const (
	quantityForm  = `((?:\d+(?:\.\d+)?|an?|two|three|five|ten) (?:ms|s|seconds?|minutes?|hours?|days?|KB|MB|GB)\b|hourly|\d+\))`
	directiveForm = "`([a-z][a-z0-9-]+)`"
)

// A page says a directive's default in one of these ways: `name` (ten minutes), or ten minutes (`name`).
var (
	defaultBehind = regexp.MustCompile(directiveForm + `(?:\]\([^)]*\))? \(` + quantityForm)
	defaultBefore = regexp.MustCompile(quantityForm + `[^.:|(]*\(\[?` + directiveForm)
)

// amount returns what a page's quantity is in milliseconds or bytes.
func amount(text string) float64 {
	number, unit, _ := strings.Cut(strings.TrimSuffix(text, ")"), " ")
	if number == "hourly" {
		number, unit = "1", "hour"
	}
	n, err := strconv.ParseFloat(number, 64)
	if err != nil {
		n = map[string]float64{"a": 1, "an": 1, "two": 2, "three": 3, "five": 5, "ten": 10}[number]
	}
	if unit != "s" {
		unit = strings.TrimSuffix(unit, "s")
	}
	return n * map[string]float64{"": 1, "m": 1, "s": 1e3, "second": 1e3, "minute": 60e3, "hour": 3600e3, "day": 24 * 3600e3,
		"KB": 1 << 10, "MB": 1 << 20, "GB": 1 << 30}[unit]
}

// standard returns a directive's default in the same units.
func standard(d config.Info) float64 {
	digits := strings.TrimRight(d.Default, "kmgb")
	n, err := strconv.ParseFloat(digits, 64)
	if err != nil {
		return -1
	}
	if strings.Contains(strings.ToLower(d.Doc), "seconds") && !strings.Contains(strings.ToLower(d.Doc), "milliseconds") {
		n *= float64(time.Second / time.Millisecond)
	}
	return n * map[string]float64{"": 1, "kb": 1 << 10, "mb": 1 << 20, "gb": 1 << 30}[d.Default[len(digits):]]
}

// TestDefaults: where a page names a directive beside its default, that is the one in the table of directives.
func TestDefaults(t *testing.T) {
	directives := map[string]config.Info{}
	for _, d := range (&config.Options{}).Describe() {
		directives[d.Name] = d
	}
	// wrong returns the places of a text that say another default, and how many say one.
	wrong := func(text string) (wrong []string, all int) {
		look := func(place, name, quantity string) {
			if d, ok := directives[name]; ok {
				all++
				if amount(quantity) != standard(d) {
					wrong = append(wrong, place+": the default of "+name+" is "+d.Default)
				}
			}
		}
		for _, m := range defaultBehind.FindAllStringSubmatch(text, -1) {
			look(m[0], m[1], m[2])
		}
		for _, m := range defaultBefore.FindAllStringSubmatch(text, -1) {
			look(m[0], m[2], m[1])
		}
		return wrong, all
	}
	found := 0
	for name, page := range manual(t) {
		bad, all := wrong(page)
		found += all
		for _, b := range bad {
			t.Errorf("%s: %s", name, b)
		}
	}
	if found < 5 {
		t.Errorf("only %d defaults were found", found)
	}
	for text, want := range map[string]int{"**For an hour** replies are kept ([`quorate-once-ttl`](configuration.md))": 1, "`quorate-once-ttl` (600 ms)": 1, "`port` (6380)": 1,
		"**For ten minutes** replies are kept ([`quorate-once-ttl`](configuration.md))": 0, "[`quorate-snapshot-log-bytes`](configuration.md) (64 MB)": 0, "`port` (6379)": 0} {
		if bad, all := wrong(text); len(bad) != want || all != 1 {
			t.Errorf("%s: %q, want %d", text, bad, want)
		}
	}
}
