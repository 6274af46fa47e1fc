package admin

import (
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/node"
)

// TestFieldInOneLine: what a user has chosen can't look like another field.
func TestFieldInOneLine(t *testing.T) {
	var f fields
	f.add("availability_zone", "a\r\nrole:master")
	f.add("hz", 10)
	if got, want := f.String(), "availability_zone:a  role:master\r\nhz:10\r\n"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

// TestListeners: monitoring finds the ports as in Redis 7.2.
func TestListeners(t *testing.T) {
	var f fields
	infoListeners(&config.Settings{Port: 6379, Bind: []string{"127.0.0.1", "-::1"}, UnixSocket: "/run/q.sock"}, &f)
	secure := config.Settings{Bind: []string{"*"}}
	secure.TLS.Port = 6380
	infoListeners(&secure, &f)
	if got, want := f.String(), "listener0:name=tcp,bind=127.0.0.1,bind=-::1,port=6379\r\nlistener1:name=unix,bind=/run/q.sock\r\n"+
		"listener2:name=tls,bind=*,port=6380\r\n"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

// TestLoadingEstimate: clients sleep for as long as it says, so it says little while it knows little.
func TestLoadingEstimate(t *testing.T) {
	for _, c := range []struct {
		done int64
		want string
	}{{0, "1"}, {10, "1"}, {500, "9"}} {
		var f fields
		infoLoading(node.Progress{Since: time.Now().Add(-10 * time.Second), Done: c.done, Total: 1000}, &f)
		if got := f.String(); !strings.Contains(got, "\r\nloading_eta_seconds:"+c.want+"\r\n") {
			t.Errorf("after 10 s with %d of 1000, want %s:\n%s", c.done, c.want, got)
		}
	}
}

// TestArchiveFields: where there is no archive nothing is said of it, and why nothing can be written is in one line.
func TestArchiveFields(t *testing.T) {
	var f fields
	infoArchive(&Admin{}, &f)
	infoArchive(&Admin{Archive: func() ArchiveFigures {
		return ArchiveFigures{On: true, Place: "s3://vault/orders", Behind: 90 * time.Second, Err: "no space\nleft", Until: 1700000000123, Damage: 2}
	}}, &f)
	if got, want := f.String(), "quorate_archive_enabled:0\r\nquorate_archive_enabled:1\r\nquorate_archive_place:s3://vault/orders\r\n"+
		"quorate_archive_seconds_behind:90\r\nquorate_archive_last_write_status:err\r\nquorate_archive_last_error:no space left\r\n"+
		"quorate_archive_restorable_until:1700000000123\r\nquorate_archive_last_check_time:0\r\nquorate_archive_damage_found:2\r\n"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
