package admin

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/config"
)

func TestHasPath(t *testing.T) {
	for line, want := range map[string]bool{
		"dir /data": true, "quorate-archive /archive": true, "quorate-archive @/etc/location": true, "quorate-archive s3://bucket/x": false,
		`quorate-archive-recipient age1x "/etc/my keys"`: true, "quorate-archive-recipient age1x": false,
	} {
		name, value, _ := strings.Cut(line, " ")
		if got := hasPath(config.Pair{Name: name, Value: value}); got != want {
			t.Errorf("%s: got %v, want %v", line, got, want)
		}
	}
}
