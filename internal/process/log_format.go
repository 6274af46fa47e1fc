package process

import (
	"bytes"
	"encoding/json"
	"io"
	"os"
	"strconv"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/journal"
)

// logFormatter converts hclog's lines according to Valkey's log-format and log-timestamp-format. It
// uses Valkey's field names, which log collectors expect. Each write must be one line.
type logFormatter struct {
	out    io.Writer
	format string // "", "logfmt" or "json"
	millis bool   // times are milliseconds since 1970
}

// withLogFormat wraps out in a logFormatter, unless the settings select the default format.
func withLogFormat(out io.Writer, s *config.Settings) io.Writer {
	f := &logFormatter{out: out, millis: s.LogTimes == "milliseconds"}
	if s.LogFormat != "legacy" {
		f.format = s.LogFormat
	}
	if f.format == "" && !f.millis {
		return out
	}
	return f
}

// logLevels maps hclog's level tags to Redis's level names.
var logLevels = map[string]string{"[TRACE]": "debug", "[DEBUG]": "verbose", "[INFO]": "notice", "[WARN]": "warning", "[ERROR]": "warning"}

// Write implements io.Writer.
func (f *logFormatter) Write(line []byte) (int, error) { return f.LevelWrite(hclog.Info, line) }

// LevelWrite implements hclog.LevelWriter.
func (f *logFormatter) LevelWrite(severity hclog.Level, line []byte) (int, error) {
	when, rest, _ := bytes.Cut(line, []byte(" "))
	at := string(when)
	if t, err := time.Parse(logTime, at); err == nil && f.millis {
		at = strconv.FormatInt(t.UnixMilli(), 10)
	}
	level, text, _ := bytes.Cut(rest, []byte(" "))
	message := string(bytes.TrimSpace(text))
	var b []byte
	switch f.format {
	case "json":
		b, _ = json.Marshal(struct { // It cannot fail for strings and an int.
			PID       int    `json:"pid"`
			Timestamp string `json:"timestamp"`
			Level     string `json:"level"`
			Message   string `json:"message"`
		}{os.Getpid(), at, logLevels[string(level)], message})
		b = append(b, '\n')
	case "logfmt":
		b = append(strconv.AppendInt([]byte("pid="), int64(os.Getpid()), 10), " timestamp="...)
		b = append(strconv.AppendQuote(b, at), " level="+logLevels[string(level)]+" message="...)
		b = append(strconv.AppendQuote(b, message), '\n')
	default:
		b = append(append([]byte(at), ' '), rest...)
	}
	if _, err := journal.Write(f.out, severity, b); err != nil {
		return 0, err
	}
	return len(line), nil
}
