package admin

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/config"
)

// TestLineCheck: a wrong command or user is reported with its line, which for options is
// counted from 2, as in Redis.
func TestLineCheck(t *testing.T) {
	for options, want := range map[string]string{
		"rename-command config x\nrename-command config y":                  "at line 3\n>>> 'rename-command config y'\nNo such command in rename-command",
		"rename-command config get":                                         "at line 2\n>>> 'rename-command config get'\nTarget command name already exists",
		"rename-command config":                                             "Bad directive or wrong number of arguments",
		"port 1\nuser bob on +nosuch":                                       "at line 3\n>>> 'user bob on +nosuch'\nError in user declaration 'bob': ",
		"user bob on\nuser ann on\nuser bob off\nuser c on":                 "at line 4\n>>> 'user bob off'\nError in user declaration 'bob': Duplicate user found.",
		strings.Repeat("rename-command get a\nrename-command a get\n", 501): "too many rename-command lines",
	} {
		_, err := config.Load(config.Invocation{Options: options}, nil, config.Options{Check: CheckLines()})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.60q: %v", options, err)
		}
	}
}
