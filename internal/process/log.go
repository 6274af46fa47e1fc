package process

import (
	"io"
	"os"
	"slices"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/journal"
	"github.com/quorate/quorate/internal/panics"
)

// logTime is the format of times in the log.
const logTime = "2006-01-02T15:04:05.000Z0700"

// openLog opens the log as configured; its level follows CONFIG SET.
func openLog(cfg *config.Config) (hclog.Logger, func(), error) {
	s := cfg.Current()
	var out io.Writer = os.Stdout
	closeLog := func() {}
	if s.LogFile != "" {
		f, err := openLogFile(s.Path(s.LogFile))
		if err != nil {
			return nil, nil, err
		}
		out, closeLog = f, func() { _ = f.Close() }
	}
	out = withLogFormat(journal.Writer(out), s)
	if s.SyslogEnabled {
		out = newSyslogWriter(out, s)
	}
	queue := &logQueue{out: out}
	openedLog.Store(queue)
	log := hclog.New(&hclog.LoggerOptions{Name: "quorate", Output: queue, Level: logLevel(s.LogLevel), TimeFormat: logTime,
		Exclude: logFilter(cfg)})
	cfg.OnChange("loglevel", func(s *config.Settings) { log.SetLevel(logLevel(s.LogLevel)) })
	panics.LogTo(log)
	return log, func() {
		if queue.flush(finalLogWait) {
			closeLog()
		}
	}, nil
}

// logLevel translates Redis's levels.
func logLevel(name string) hclog.Level {
	switch name {
	case "debug":
		return hclog.Trace
	case "verbose":
		return hclog.Debug
	case "warning":
		return hclog.Warn
	case "nothing":
		return hclog.Off
	}
	return hclog.Info
}

// electionMessages are the Raft library's log messages about an election. A single node elects
// itself at every start, so they would clutter the log of the most common server without cluster
// mode. They are omitted for any number of nodes in that mode.
var electionMessages = []string{
	"initial configuration", "entering follower state", "heartbeat timeout reached, starting election",
	"Election timeout reached, restarting election", "entering candidate state", "pre-vote successful, starting election",
	"election won", "entering leader state",
}

// logFilter returns hclog's Exclude function. It drops electionMessages unless cluster mode is
// enabled or loglevel is verbose or debug.
func logFilter(cfg *config.Config) func(hclog.Level, string, ...any) bool {
	return func(_ hclog.Level, text string, _ ...any) bool {
		s := cfg.Current()
		return !s.ClusterEnabled && logLevel(s.LogLevel) >= hclog.Info && slices.Contains(electionMessages, text)
	}
}

// Milestone logs an event such as startup or shutdown. As in redis-server, the line appears even
// with loglevel warning.
func Milestone(log hclog.Logger, text string, pairs ...any) {
	if log.IsInfo() {
		log.Info(text, pairs...)
		return
	}
	log.Warn(text, pairs...)
}
