package searchapi

import (
	"fmt"
	"maps"
	"slices"
)

// directives maps the options of FT.CONFIG, the configuration command of Redis's search module, to
// the server's directives. FT.CONFIG and CONFIG thus read and change the same settings.
var directives = map[string]string{
	"CURSOR_MAX_IDLE":     "search-cursor-max-idle",
	"DEFAULT_DIALECT":     "search-default-dialect",
	"MAXAGGREGATERESULTS": "search-max-aggregate-results",
	"MAXEXPANSIONS":       "search-max-prefix-expansions",
	"MAXPREFIXEXPANSIONS": "search-max-prefix-expansions",
	"MAXSEARCHRESULTS":    "search-max-search-results",
	"MINPREFIX":           "search-min-prefix",
	"ON_TIMEOUT":          "search-on-timeout",
	"TIMEOUT":             "search-timeout",
}

// unlimited is the largest limit on results. FT.CONFIG sets it as -1, and shows it as "unlimited".
const unlimited = "2147483647"

// limitsResults reports whether an option can be unlimited.
func limitsResults(option string) bool {
	return option == "MAXSEARCHRESULTS" || option == "MAXAGGREGATERESULTS"
}

// configure implements FT.CONFIG.
func configure(c *call) error {
	action, option, value := c.args.Keyword(), c.args.Keyword(), ""
	if action == "SET" {
		value = c.args.Text()
	}
	switch err := c.end(); {
	case err != nil:
		return err
	case action == "GET":
		c.writeOptions(option)
		return nil
	case action != "SET":
		return fmt.Errorf("Unknown subcommand %.40q: use GET or SET", action)
	case directives[option] == "":
		return fmt.Errorf("Invalid option: %.40s is not supported by this server", option)
	case limitsResults(option) && (value == "-1" || value == "unlimited"):
		value = unlimited
	}
	return c.done(c.server.SetConfig(c.Session, []string{directives[option], value}))
}

func (c *call) writeOptions(wanted string) {
	var flat pairs
	var nested []any
	for _, option := range slices.Sorted(maps.Keys(directives)) {
		if wanted == "*" || wanted == option {
			value := c.server.Config.Get(directives[option])[0].Value
			if limitsResults(option) && value == unlimited {
				value = "unlimited"
			}
			flat, nested = append(flat, option, value), append(nested, []string{option, value})
		}
	}
	if c.Proto == 2 {
		c.write(nested)
	} else {
		c.write(flat)
	}
}
