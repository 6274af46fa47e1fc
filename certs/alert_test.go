package certs

import (
	"errors"
	"io"
	"testing"
)

// TestAlertScanner finds an alert behind other records, however the stream is cut.
func TestAlertScanner(t *testing.T) {
	record := func(kind byte, content ...byte) []byte {
		return append([]byte{kind, 3, 3, byte(len(content) >> 8), byte(len(content))}, content...)
	}
	before := append(record(22, make([]byte, 300)...), record(20, 1)...)
	failed := errors.New("failed")
	for _, c := range []struct {
		name  string
		alert []byte
		want  string
	}{
		{"certificate", record(alertRecord, 2, 48), "it rejected this server's certificate: unknown certificate authority"},
		{"other", record(alertRecord, 2, 40), "it rejected this server: tls: handshake failure"},
		{"goodbye", record(alertRecord, 1, 0), Gone},
		{"encrypted", record(alertRecord, make([]byte, 19)...), "failed"},
		{"none", record(22, 2, 48), "failed"},
		{"cut", record(alertRecord, 2, 48)[:6], "failed"},
	} {
		stream := append(append([]byte{}, before...), c.alert...)
		for _, size := range []int{1, 3, len(stream)} {
			var a AlertScanner
			for rest := stream; len(rest) > 0; {
				n := min(size, len(rest))
				a.Scan(rest[:n])
				rest = rest[n:]
			}
			if got := Reason(a.Explain(failed)); got != c.want {
				t.Errorf("%s in pieces of %d: %q, want %q", c.name, size, got, c.want)
			}
		}
	}
	if a := (&AlertScanner{}); a.Explain(io.EOF) != io.EOF {
		t.Error("an error became another one without an alert")
	}
}
