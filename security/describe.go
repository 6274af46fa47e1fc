package security

import (
	"math"
	"slices"
	"strings"

	"github.com/quorate/quorate/rules"
)

// Rules are shown in a normal form that gives the same rules when it is read.
// Which categories it names is a guess that follows Redis's: again and again the
// category whose commands fit best, then the commands that are still wrong.

// String returns the rules as ACL LIST prints them behind the user's name.
func (r *Rules) String() string { return r.cached(r.text, r.describe) }

func (r *Rules) describe() string {
	words := r.Flags()
	for _, p := range r.passwords {
		words = append(words, "#"+p)
	}
	words = append(words, r.root.words()...)
	for _, s := range r.others {
		words = append(words, s.inParentheses())
	}
	return strings.Join(words, " ")
}

// Permissions returns the part of String that says what is allowed.
func (r *Rules) Permissions() string { return r.cached(r.permissions, r.describePermissions) }

func (r *Rules) describePermissions() string {
	words := r.root.words()
	for _, s := range r.others {
		words = append(words, s.inParentheses())
	}
	return strings.Join(words, " ")
}

// Flags returns the words about the user as such.
func (r *Rules) Flags() []string {
	words := []string{"off"}
	if r.on {
		words[0] = "on"
	}
	if r.nopass {
		words = append(words, "nopass")
	}
	switch r.sanitize {
	case sanitizeNot:
		words = append(words, "skip-sanitize-payload")
	case sanitize:
		words = append(words, "sanitize-payload")
	}
	return words
}

// Passwords returns the hashes.
func (r *Rules) Passwords() []string { return slices.Clone(r.passwords) }

// Selector is what ACL GETUSER shows of a selector.
type Selector struct {
	Commands, Keys, Channels string
	Databases                string // "" for all
}

// Selectors returns the root and the others.
func (r *Rules) Selectors() (root Selector, others []Selector) {
	for _, s := range r.others {
		others = append(others, s.describe())
	}
	return r.root.describe(), others
}

func (s *selector) describe() Selector {
	d := Selector{Commands: strings.Join(s.commandWords(), " "), Keys: strings.Join(s.keyWords(), " "), Channels: strings.Join(s.channelWords(), " ")}
	if s.dbs.limited {
		d.Databases = s.dbs.String()
	}
	return d
}

func (s *selector) words() []string {
	words := s.keyWords()
	if !s.allChans {
		words = append(words, "resetchannels")
	}
	words = append(words, s.channelWords()...)
	if s.dbs.limited {
		words = append(words, s.dbs.String())
	}
	return append(words, s.commandWords()...)
}

// inParentheses returns the selector as one rule. Its words are read like those of a command line, so
// one with quotes or parentheses in it must stand in quotes itself, or the rule would be read as another.
// Redis prints it without, and can't load the file that it saves; it reads this.
func (s *selector) inParentheses() string {
	words := s.words()
	for i, w := range words {
		if strings.ContainsAny(w, "\"'() \t\n\v\f\r") {
			words[i] = `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(w) + `"`
		}
	}
	return "(" + strings.Join(words, " ") + ")"
}

func (s *selector) keyWords() []string {
	if s.allKeys {
		return []string{"~*"}
	}
	var words []string
	for _, p := range s.keys {
		words = append(words, [...]string{"", "%R", "%W", ""}[p.may]+"~"+p.text)
	}
	return words
}

func (s *selector) channelWords() []string {
	if s.allChans {
		return []string{"&*"}
	}
	var words []string
	for _, c := range s.channels {
		words = append(words, "&"+c)
	}
	return words
}

// normalWords writes down which commands are allowed. so is what the words so
// far allow; left is what fits the categories that come, without those that were
// taken.
func (s *selector) normalWords() []string {
	so, left := newSelector(s.set, false), s.clone()
	so.permitAll(s.future)
	sign, words := "+", []string{"-@all"}
	if s.future {
		sign, words = "-", []string{"+@all"}
	}
	taken := make([]bool, len(categoryNames))
	for {
		best, least, most := -1, math.MaxInt, 0
		for i := range categoryNames {
			if taken[i] {
				continue
			}
			same, other := left.count(i)
			if s.future {
				same, other = other, same
			}
			if same > other && (other < least || other == least && same > most) {
				best, least, most = i, other, same
			}
		}
		if best < 0 {
			break
		}
		taken[best] = true
		so.permitCategory(1<<best, !s.future)
		left.permitCategory(1<<best, s.future)
		words = append(words, sign+"@"+categoryNames[best])
	}
	for _, category := range rules.ModuleCategories() { // The loop above does not count their commands.
		if i := slices.Index(categoryNames, category); s.overridesAll(i) && !so.overridesAll(i) {
			so.permitCategory(1<<i, !s.future)
			words = append(words, sign+"@"+category)
		}
	}
	return append(words, s.singleWords(so)...)
}

// overridesAll reports whether every command of a category is an exception to +@all or -@all.
func (s *selector) overridesAll(category int) bool {
	for n, spec := range s.set.specs {
		if spec.Categories()&(1<<category) != 0 && s.commands.has(n) == s.future {
			return false
		}
	}
	return true
}

// count returns how many commands of a category are allowed and how many not. Those that Redis doesn't have would lead to other words
// than there.
func (s *selector) count(category int) (on, off int) {
	for n, spec := range s.set.specs {
		if spec.Categories()&(1<<category) == 0 || spec.Newer() {
			continue
		}
		if s.commands.has(n) {
			on++
		} else {
			off++
		}
	}
	return on, off
}

// singleWords returns the rules about single commands that make s of so.
func (s *selector) singleWords(so *selector) (words []string) {
	for n, spec := range s.set.specs {
		on := s.commands.has(n)
		if on != so.commands.has(n) {
			sign := "-"
			if on {
				sign = "+"
			}
			words = append(words, sign+spec.FullName())
			so.permit(n, on)
		}
		if !on {
			for _, arg := range s.firstArgs[n] {
				words = append(words, "+"+spec.FullName()+"|"+arg)
			}
		}
	}
	return words
}
