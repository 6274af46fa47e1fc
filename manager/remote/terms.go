package remote

import (
	"cmp"
	"regexp"
)

// For compatibility, the API uses Redis Enterprise's terms: a machine is a "node", and each replica
// of a shard is a "shard". rladmin keeps these terms. "quorate manager" translates them to those of
// docs/modes.md.

var nodeForm = regexp.MustCompile(`\bnode([: ]\d+)`)

// InOurWords replaces "node 1" and "node:1" with "machine 1" and "machine:1", for any ID.
func InOurWords(text string) string { return nodeForm.ReplaceAllString(text, "machine$1") }

// quorateTerms maps Redis Enterprise's table titles, column headers and roles to Quorate's.
var quorateTerms = map[string]string{"CLUSTER NODES": "MACHINES", "SHARDS": "COPIES", "NODE:ID": "MACHINE:ID", "NODE": "MACHINE", "master": "primary", "slave": "replica"}

// translate converts a table to Quorate's terms.
func (t *Table) translate() {
	for i, name := range t.Columns {
		if t.Title != "DATABASES" || name != "SHARDS" { // this column counts shards, not replicas
			t.Columns[i] = cmp.Or(quorateTerms[name], name)
		}
	}
	t.Title = cmp.Or(quorateTerms[t.Title], t.Title)
	for _, row := range t.Rows {
		for i, cell := range row {
			switch t.Columns[i] {
			case "ROLE":
				row[i] = cmp.Or(quorateTerms[cell], cell)
			// Other columns may contain names that users chose, which must not change.
			case "MACHINE:ID", "MACHINE", "STATUS", "WHO", "WHERE", "DESCRIPTION":
				row[i] = InOurWords(cell)
			}
		}
	}
}
