package amplify

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// An element is a part of a command's syntax: a word, or a choice of sequences.
type element struct {
	word     string
	choices  [][]element
	optional bool
	repeated bool
}

// parseSyntax reads the notation of command.Spec.Syntax.
func parseSyntax(syntax string) element {
	words := strings.Fields(strings.NewReplacer("[", " [ ", "]", " ] ", "<", " < ", ">", " > ").Replace(syntax))
	return parseGroup(&words)
}

func parseGroup(words *[]string) element {
	group := element{choices: [][]element{nil}}
	for len(*words) > 0 {
		word, last := (*words)[0], &group.choices[len(group.choices)-1]
		switch *words = (*words)[1:]; word {
		case "]", ">":
			return group
		case "|":
			group.choices = append(group.choices, nil)
		case "...":
			group.repeated = true
		case "[", "<":
			inner := parseGroup(words)
			inner.optional = word == "["
			*last = append(*last, inner)
		default:
			*last = append(*last, element{word: word})
		}
	}
	return group
}

// A recipe describes a request. It yields the same one for small and large values, apart from
// sizes, so that the test can look for valid requests cheaply.
type recipe struct {
	seed    uint64
	fixture *fixture
	many    bool // Lists of arguments are long.
	long    bool // Names are long.
}

// A builder makes the request of a recipe.
type builder struct {
	recipe
	scale   int // The number of elements in the value, and in a long list.
	r       *rand.Rand
	command string
	args    []string
	keys    int // How many have been named.
	item    int // The position in the current list.
	counter int // The index of an argument such as numkeys that awaits the length of its list, or 0.
}

func (r recipe) build(c command, scale int) []string {
	b := &builder{recipe: r, scale: scale, r: rand.New(rand.NewPCG(r.seed, 0)), command: c.name, args: strings.Fields(c.name)}
	b.add(c.syntax)
	return b.args
}

var counters = []string{"numkeys", "numfields", "numids", "num", "num-vertices"}

func (b *builder) add(e element) {
	switch {
	case e.repeated:
		b.addList(e)
	case e.optional && b.r.IntN(5) >= 2:
	case e.choices != nil:
		b.addAll(oneOf(b.r, e.choices))
	case slices.Contains(counters, e.word):
		b.counter, b.args = len(b.args), append(b.args, "1")
	case e.word == strings.ToUpper(e.word):
		b.args = append(b.args, e.word)
	default:
		b.args = append(b.args, b.value(e.word))
	}
}

func (b *builder) addAll(sequence []element) {
	for _, e := range sequence {
		b.add(e)
	}
}

// addList adds the repetitions of an argument, whose first instance precedes them.
func (b *builder) addList(e element) {
	sequence, count, seed, outer := oneOf(b.r, e.choices), 1, b.r.Uint64(), b.r
	if b.many {
		count = b.scale
	}
	if last := sequence[len(sequence)-1].word; isKey(last) || last == "path" || last == "pattern" {
		count = min(count, 30) // Each repeats the work on the whole value.
	}
	if b.counter > 0 && !strings.HasPrefix(b.command, "EVAL") && !strings.HasPrefix(b.command, "FCALL") {
		b.args[b.counter] = strconv.Itoa(count + 1)
	}
	b.counter = 0
	for b.item = 1; b.item <= count; b.item++ {
		b.r = rand.New(rand.NewPCG(seed, 0))
		b.addAll(sequence)
	}
	b.item, b.r = 0, outer
}

func oneOf[T any](r *rand.Rand, all []T) T { return all[r.IntN(len(all))] }
