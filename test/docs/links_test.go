package docs

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const root = "../.."

// What leads from one place to another: links in a page; a page that the code names, maybe with a heading on either side.
var (
	pageLink = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	codeLink = regexp.MustCompile(`(?:"([^"\\]+)\\?" in )?\b((?:docs/|test/)?[A-Za-z]+(?:-[A-Za-z]+)*\.md)(?:, "([^"\\]+)")?`)
	anchor   = regexp.MustCompile(`<a id="([^"]+)"></a>`)
	notInID  = regexp.MustCompile(`[^\p{L}\p{N} _-]`)
)

// TestLinks: what pages and code say of a page or heading leads there.
func TestLinks(t *testing.T) {
	pages, code := map[string]map[string]bool{}, map[string]string{}
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && name != "." && (strings.HasPrefix(d.Name(), ".") || d.Name() == "testdata" || d.Name() == "bin" || d.Name() == "cluster"):
			return fs.SkipDir
		case d.IsDir() || name == "test/docs/links_test.go":
			return nil
		}
		switch filepath.Ext(name) {
		case ".md":
			pages[name] = headings(read(t, name))
		case ".go", ".sh", ".yml", ".service":
			for line := range strings.Lines(read(t, name)) {
				if strings.Contains(line, ".md") { // codeLink is slow.
					code[name] += line
				}
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for name := range pages {
		for _, m := range pageLink.FindAllStringSubmatch(read(t, name), -1) {
			if strings.Contains(m[1], "://") {
				continue
			}
			file, id, _ := strings.Cut(m[1], "#")
			target := path.Join(path.Dir(name), file)
			if file == "" {
				target = name
			}
			if _, err := os.Stat(filepath.Join(root, target)); err != nil || id != "" && !pages[target][id] {
				t.Errorf("%s: %s leads nowhere", name, m[1])
			}
		}
	}
	for name, text := range code {
		for _, m := range codeLink.FindAllStringSubmatch(text, -1) {
			have, ok := pages[m[2]]
			if !ok { // text for a generated page
				have, ok = pages["docs/"+m[2]]
			}
			if !ok {
				t.Errorf("%s: there is no %s", name, m[2])
				continue
			}
			for _, heading := range []string{m[1], m[3]} {
				if heading != "" && !have[headingID(heading)] {
					t.Errorf("%s: %s has no heading %q", name, m[2], heading)
				}
			}
		}
	}
}

func read(t *testing.T, name string) string {
	text, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// headings returns the IDs of a page's headings and explicit anchors.
func headings(page string) map[string]bool {
	ids, inCode := map[string]bool{}, false
	for line := range strings.Lines(page) {
		if strings.HasPrefix(strings.TrimSpace(line), "```") {
			inCode = !inCode
		}
		for _, m := range anchor.FindAllStringSubmatch(line, -1) {
			ids[m[1]] = true
		}
		if title := strings.TrimLeft(line, "#"); title != line && !inCode {
			ids[headingID(strings.TrimSpace(title))] = true
		}
	}
	return ids
}

// headingID returns what GitHub makes of a heading.
func headingID(title string) string {
	return strings.ReplaceAll(notInID.ReplaceAllString(strings.ToLower(title), ""), " ", "-")
}
