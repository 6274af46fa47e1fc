package timeseries

import (
	"bytes"
	"cmp"

	"github.com/quorate/quorate/fsm/keyspace"
)

// This file parses the options and labels of TS.CREATE, TS.ALTER, TS.ADD, TS.INCRBY and TS.DECRBY.
//
// Redis searches all arguments for the first occurrence of each option, and separately takes all
// pairs after LABELS as labels. Clients therefore send options on both sides of the labels. Here,
// an option is recognized only in the place of a label's name, so that no key or value can be one.
//
// Older feature levels have simpler rules (p.earlier), which must remain so that old log entries
// keep their effect. Under those, no label is also an option, and the last of a repeated option
// counts. Under the current rules, the first counts, as in Redis. p.applies decides that.

// A writeParser reads the options of the commands that can create a series.
type writeParser struct {
	parser
	w    Write
	own  string // The option that the command has besides those of TS.CREATE, if any.
	now  int64
	args int // The number of all arguments.
}

var settingWords = []string{"RETENTION", "CHUNK_SIZE", "DUPLICATE_POLICY", "IGNORE", "ENCODING"}

func isEncoding(arg []byte) bool { return indexOf(arg, "COMPRESSED", "UNCOMPRESSED") >= 0 }

func isUpper(arg []byte) bool { return bytes.Equal(arg, bytes.ToUpper(arg)) }

// keyword returns the option that an argument names, or "".
func (p *writeParser) keyword(arg []byte) string {
	if i := indexOf(arg, settingWords...); i >= 0 {
		return settingWords[i]
	}
	if indexOf(arg, p.own) >= 0 {
		return p.own
	}
	return ""
}

// finish reads all remaining arguments. Under the current rules, it skips empty ones, which
// programs send in place of an unused option, and leaves it to the caller to validate the settings
// before it creates a series.
func (p *writeParser) finish() (Write, error) {
	for p.skipEmpty(); p.more(); p.skipEmpty() {
		switch word := p.keyword(p.rest[0]); {
		case word != "":
			p.next()
			p.option(word)
		case isEncoding(p.rest[0]):
			p.option("ENCODING")
		case p.accept("LABELS"):
			p.labels()
		default:
			return p.w, p.end()
		}
	}
	if p.earlier {
		return checked(p.w, p.err)
	}
	return p.w, p.err
}

// checked returns w with err, or else with the result of validating the settings that a new series
// would get.
func checked(w Write, err error) (Write, error) { return w, cmp.Or(err, w.Config.Check()) }

// option reads the arguments of an option.
func (p *writeParser) option(word string) {
	w := p.w
	switch c := &w.Config; word {
	case "RETENTION":
		c.Retention = min(p.natural(errRetention), MaxTime)
	case "CHUNK_SIZE":
		c.ChunkSize = p.natural(errChunkSize)
	case "ENCODING":
		c.Uncompressed = p.choice(errEncoding, "COMPRESSED", "UNCOMPRESSED") == 1
	case "DUPLICATE_POLICY":
		c.Policy = p.policy()
	case "IGNORE":
		c.IgnoreTime, c.IgnoreValue = p.time(errIgnore), p.float(errIgnore)
	case "ON_DUPLICATE":
		w.Override = p.policy()
	case "TIMESTAMP":
		// Remember the position, so that a "*" there can be replaced with the actual time when the
		// command is logged or propagated.
		w.TimeArg = p.args - len(p.rest)
		w.Time = p.timeOrNow(p.now)
	}
	if p.applies(word) {
		p.w = w
	}
}

func (p *parser) policy() Policy { return block + Policy(p.choice(errPolicy, policyNames...)) }

// labels reads the pairs after LABELS. A pair such as RETENTION 1000 is stored as a label and also
// applied as an option, as in Redis.
func (p *writeParser) labels() {
	var all []keyspace.Label
	for p.more() && !p.endsLabels() {
		if !p.earlier {
			p.labelAsOption()
			p.require(len(p.rest) > 1, errLabels)
		}
		all = append(all, keyspace.Label{Name: string(p.next()), Value: string(p.next())})
		p.require(len(all) <= maxLabels, errLabelLimit)
	}
	if p.applies("LABELS") {
		p.w.Config.Labels = all
	}
}

// endsLabels reports whether the next argument is an option that does not also serve as a label.
// IGNORE and ON_DUPLICATE in upper case always are. Other words could be the name of a label, so
// what follows them decides. An empty argument, COMPRESSED or UNCOMPRESSED ends the labels if it
// comes last or before an option. IGNORE in another spelling does if two valid values follow.
func (p *writeParser) endsLabels() bool {
	switch name := p.rest[0]; {
	case string(name) == "IGNORE", string(name) == "ON_DUPLICATE":
		return true
	case p.earlier:
		return false
	case len(name) == 0, isEncoding(name):
		return len(p.rest) == 1 || p.keyword(p.rest[1]) != ""
	default:
		return p.keyword(name) == "IGNORE" && p.tryOption().err == nil
	}
}

// tryOption returns the state after the option that comes next, without consuming it.
func (p *writeParser) tryOption() writeParser {
	trial := *p
	trial.option(p.keyword(trial.next()))
	return trial
}

// labelAsOption applies the next pair if it is an option, and leaves it to be read as a label too.
// An invalid value is an error only after a name in upper case, so that labels such as "encoding
// utf8" remain possible.
func (p *writeParser) labelAsOption() {
	if p.keyword(p.rest[0]) == "" {
		return
	}
	trial := p.tryOption()
	trial.require(validChunkSize(trial.w.Config.ChunkSize), errChunkSize)
	if trial.err == nil {
		if trial.rest = p.rest; string(p.rest[1]) == "*" {
			trial.w.TimeArg = p.w.TimeArg // Replacing this argument would change the label.
		}
		*p = trial
	} else if isUpper(p.rest[0]) {
		*p = trial
	}
}
