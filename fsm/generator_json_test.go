package fsm

import "strings"

var (
	jsonPaths = strings.Fields(`$ $ $ $ . $.a $.b .a b $.o.a $.new $.* $..* $..* ..* $..a $.a[0] $.a[-1] $[1:] $[0,0]
		$..[::-2] $..[?(@>1)] $..[?(@=~"^x")] $[`)
	jsonValues = []string{
		`{"a":[1,2.5,"x",[true]],"b":false,"o":{"a":7,"s":"é\n"}}`, `{"a":null,"o":{"n":{}}}`, `[[],1,"x",true]`,
		`"x"`, `2`, `null`, `{"a":`,
		`{"b":true,"a":[` + strings.Repeat(`{"a":1,"s":"`+strings.Repeat("x", 300)+`"},`, 15) + `0.1]}`,
	}
)

// jsonArgument returns a path or a value for a JSON command, or nil for any other argument.
func (g *generator) jsonArgument(c *Command, name string) []byte {
	switch {
	case !strings.HasPrefix(c.FullName(), "json."):
	case name == "path":
		return []byte(jsonPaths[g.r.IntN(len(jsonPaths))])
	case name != "value":
	case strings.HasPrefix(c.Name, "JSON.NUM"):
		return g.number()
	case c.Name == "JSON.STRAPPEND":
		return []byte(`"\ty"`)
	default:
		return []byte(jsonValues[g.r.IntN(len(jsonValues))])
	}
	return nil
}
