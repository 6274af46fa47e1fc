package config

import (
	"strings"
	"testing"
)

// TestArchivePlace: what CONFIG GET shows to many has no password.
func TestArchivePlace(t *testing.T) {
	for text, taken := range map[string]bool{
		"": true, "/backups/orders": true, "s3://bucket/orders?endpoint=https://host:9000": true, "sftp://ann@vault:22/a:b@c": true, "@/etc/quorate/place": true,
		"s3://KEY:SECRET@bucket/x": false, "sftp://ann:a@b@vault": false,
	} {
		got, err := parseLocation(text)
		if taken != (err == nil) || taken && got != text || err != nil && strings.Contains(err.Error(), "SECRET") {
			t.Errorf("%q: %q, %v", text, got, err)
		}
	}
}
