package main

import (
	"encoding/json"
	"fmt"
	"testing"
)

// TestDocumentText checks that every measured path exists. JSON.SET would otherwise do nothing, and
// reply without an error.
func TestDocumentText(t *testing.T) {
	for size, members := range map[int]int{1000: 6, 10e6: familyKeys} {
		var all map[string]struct{ N *int }
		if err := json.Unmarshal([]byte(documentText(size)), &all); err != nil {
			t.Fatal(err)
		}
		for i := range members {
			if all[fmt.Sprint("r", i)].N == nil {
				t.Fatalf("the document of %d bytes lacks r%d.n", size, i)
			}
		}
	}
}
