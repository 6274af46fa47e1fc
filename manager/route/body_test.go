package route

import (
	"strings"
	"testing"
)

// TestDecodeNamesFields: an error names the field that the request has, and none of our types.
func TestDecodeNamesFields(t *testing.T) {
	type rules struct {
		Letters int `json:"letters"`
	}
	var v struct {
		rules
		Mail struct {
			Port int `json:"port"`
		} `json:"mail"`
	}
	for body, want := range map[string]string{
		`{"letters":"many"}`:       ": letters must not be a JSON string",
		`{"mail":{"port":"smtp"}}`: ": mail.port must not be a JSON string",
		`[]`:                       "expected an object, got a JSON array",
	} {
		if err := Decode([]byte(body), &v); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", body, err, want)
		}
	}
}
