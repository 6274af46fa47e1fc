package docs

import (
	"strings"
	"testing"
)

// TestPublishedAnchors checks that links to earlier versions of the manual keep working. When you
// rename a heading, keep its ID with <a id="old-id"></a> before the heading that replaces it.
func TestPublishedAnchors(t *testing.T) {
	for link := range strings.FieldsSeq(read(t, "test/docs/testdata/anchors.txt")) {
		page, id, _ := strings.Cut(link, "#")
		if !headings(read(t, page))[id] {
			t.Errorf(`%s has no heading and no <a id=%q></a>`, page, id)
		}
	}
}
