package trust

import "testing"

// TestTooCostly: a server that isn't known yet can't have a manager compute for hours.
func TestTooCostly(t *testing.T) {
	for message, want := range map[string]bool{"r=a,s=Yg==,i=600000": false, "v=Yg==": false, "r=a,s=Yg==,i=2000000000": true, "r=a,s=Yg==,i=x": true} {
		if tooCostly(message) != want {
			t.Errorf("%s: want %v", message, want)
		}
	}
}
