package commands

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/commands/hashcmd"
	"github.com/quorate/quorate/fsm/commands/hllcmd"
	"github.com/quorate/quorate/fsm/commands/jsoncmd"
	"github.com/quorate/quorate/fsm/commands/keycmd"
	"github.com/quorate/quorate/fsm/commands/listcmd"
	"github.com/quorate/quorate/fsm/commands/setcmd"
	"github.com/quorate/quorate/fsm/commands/sketchcmd"
	"github.com/quorate/quorate/fsm/commands/sortcmd"
	"github.com/quorate/quorate/fsm/commands/streamcmd"
	"github.com/quorate/quorate/fsm/commands/stringcmd"
	"github.com/quorate/quorate/fsm/commands/suggestcmd"
	"github.com/quorate/quorate/fsm/commands/tscmd"
	"github.com/quorate/quorate/fsm/commands/vsetcmd"
	"github.com/quorate/quorate/fsm/commands/zsetcmd"
)

// Families returns the built-in command families.
func Families() []call.Family {
	return []call.Family{
		hllcmd.Family,
		setcmd.Family,
		listcmd.Family,
		zsetcmd.Family,
		hashcmd.Family,
		stringcmd.Family,
		streamcmd.Family,
		sortcmd.Family,
		keycmd.Family,
		jsoncmd.Family,
		sketchcmd.Family,
		tscmd.Family,
		vsetcmd.Family,
		suggestcmd.Family,
	}
}
