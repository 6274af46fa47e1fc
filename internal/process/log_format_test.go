package process

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"log/syslog"
	"regexp"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
)

// TestLogForm: each line has its time, level and text where Valkey has them.
func TestLogForm(t *testing.T) {
	for _, c := range []struct{ format, times, want string }{
		{"", "", `^\d{4}-\d\d-\d\dT\S+ \[WARN\]  quorate\.a: "two" words: path="a b"\n$`},
		{"legacy", "iso8601", `^\d{4}-\d\d-\d\dT\S+ \[WARN\]  quorate\.a: "two" words: path="a b"\n$`},
		{"legacy", "milliseconds", `^\d{13} \[WARN\]  quorate\.a: "two" words: path="a b"\n$`},
		{"logfmt", "legacy", `^pid=\d+ timestamp="\d{4}-\d\d-\d\dT\S+" level=warning message="quorate\.a: \\"two\\" words: path=\\"a b\\""\n$`},
		{"json", "milliseconds", `^\{"pid":\d+,"timestamp":"\d{13}","level":"warning","message":"quorate\.a: \\"two\\" words: path=\\"a b\\""\}\n$`},
	} {
		var out bytes.Buffer
		log := hclog.New(&hclog.LoggerOptions{Name: "quorate", TimeFormat: logTime,
			Output: withLogFormat(&out, &config.Settings{LogFormat: c.format, LogTimes: c.times})})
		log.Named("a").Warn(`"two" words`, "path", "a b")
		if !regexp.MustCompile(c.want).Match(out.Bytes()) {
			t.Errorf("%s, %s: %s", c.format, c.times, out.Bytes())
		}
		if c.format == "json" && !json.Valid(out.Bytes()) {
			t.Errorf("no JSON: %s", out.Bytes())
		}
	}
}

// TestLevelGoesOn: the journal learns how bad a line is in each form, also if the system's log gets it, too.
func TestLevelGoesOn(t *testing.T) {
	for _, s := range []*config.Settings{{}, {LogFormat: "json"}, {SyslogEnabled: true}, {LogFormat: "logfmt", SyslogEnabled: true}} {
		var others, errs bytes.Buffer
		out := withLogFormat(hclog.NewLeveledWriter(&others, map[hclog.Level]io.Writer{hclog.Error: &errs}), s)
		if s.SyslogEnabled {
			w := newSyslogWriter(out, s)
			w.dial = func(syslog.Priority, string) (*syslog.Writer, error) { return nil, errors.New("no syslog") }
			out = w
		}
		log := hclog.New(&hclog.LoggerOptions{Name: "quorate", Output: out, TimeFormat: logTime})
		log.Info("one")
		log.Error("two")
		if bytes.Contains(others.Bytes(), []byte("two")) || bytes.Contains(errs.Bytes(), []byte("one")) || !bytes.Contains(errs.Bytes(), []byte("two")) {
			t.Errorf("%q, syslog %v: errors %q, others %q", s.LogFormat, s.SyslogEnabled, errs.Bytes(), others.Bytes())
		}
	}
}
