package oracle

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/quorate/quorate/rules"
)

// The redis-server of the tests has no modules. These functions add the built-in ones to its replies,
// so that the tests still compare them instead of ignoring that part.

// ModuleList returns the reply to MODULE LIST of a server that has the built-in modules.
func ModuleList(resp3 bool) string {
	header := "*8"
	if resp3 {
		header = "%4"
	}
	list := fmt.Sprintf("*%d ", len(rules.Modules))
	for _, m := range rules.Modules {
		list += fmt.Sprintf("%s $4 name $%d %s $3 ver :%d $4 path $0  $4 args *0 ", header, len(m.Name), m.Name, m.Version)
	}
	return strings.ReplaceAll(list, " ", "\r\n")
}

var hello = regexp.MustCompile(`(?s)\$5\r\nproto\r\n:[23].*?\$7\r\nmodules\r\n\*0\r\n`)

// HelloWithModules adds the modules to each reply to HELLO in a stream of replies.
func HelloWithModules(replies string) string {
	return hello.ReplaceAllStringFunc(replies, func(s string) string {
		return strings.TrimSuffix(s, "*0\r\n") + ModuleList(strings.Contains(s, "proto\r\n:3"))
	})
}

// InfoWithModules adds the modules to the text of INFO.
func InfoWithModules(info string) string {
	const heading = "# Modules\r\n"
	section := heading
	for _, m := range rules.Modules {
		section += fmt.Sprintf("module:name=%s,ver=%d,api=1,filters=0,usedby=[],using=[],options=[]\r\n", m.Name, m.Version)
	}
	return strings.Replace(info, heading, section, 1)
}
