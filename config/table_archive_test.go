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
		"s3://KEY:ab/SECRET@bucket": false, "s3://KEY:12/SECRET@bucket": false, "ftp://ann:a?SECRET@vault": false,
		"sftp://vault:22/a@b": true, "sftp://ann@[::1]:22/a@b": true, "s3://bucket/a:b@c": true,
	} {
		got, err := parseLocation(text)
		if taken != (err == nil) || taken && got != text || err != nil && strings.Contains(err.Error(), "SECRET") {
			t.Errorf("%q: %q, %v", text, got, err)
		}
	}
}
