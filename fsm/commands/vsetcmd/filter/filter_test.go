package filter

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/seeds"
)

const attributes = `{"o":{"n":[1,"}"]}, "n" : 5,"s":"abc","d":"5","e":"","t":true,"z":null,` +
	`"l":[1,[2],"x"],"a-b":1,"u":"\u00e9\n","n":6}`

var outcomes = map[string][]string{
	"true": {
		`.n==5`, `.s`, `.l`, `.d==5`, `.s==0`, `.t==true`, `.z==null`, `"x" in .l`, `"1" in .l`, `'b' in .s`,
		`.n in [1,5,]`, `.a-b`, `.n -1==4`, `2**3**2==512`, `-2**2==4`, `2*3**2==18`, `8-2-1==5`, `!!1`,
		`1 or 0 and 0`, `2==2<2`, `5.5%2==1.5`, `1/0>9`, `1e-2<=.n`, `.u=="é\n"`, `'a\'"'=="a'\""`, `!(1>=2)&&1!=2`,
	},
	"false": {`.e`, `.z`, `.o`, `.missing or 1`, `!.missing`, `.d=="5.0"`, `.s>"abb"`, `.z==0`, `2 in .l`, `not 1==2`},
	"error": {``, `.o.n`, `1 in [1 5]`, `1 in [[1]]`, `-.n`, `1.2.3`, `(1`, `1)`, `1 = 1`, `"a`, strings.Repeat("!", 999) + "1"},
}

func TestExpressions(t *testing.T) {
	for want, expressions := range outcomes {
		for _, text := range expressions {
			got := "error"
			if f, err := Compile(text, 1000); err == nil {
				got = strconv.FormatBool(f.Matches(attributes))
			}
			if got != want {
				t.Errorf("%s: got %s, want %s", text, got, want)
			}
		}
	}
}

func TestBudget(t *testing.T) {
	f, err := Compile(strings.Repeat(".n+", 10_000)+"1", 1000)
	if err != nil {
		t.Fatal(err)
	}
	if f.Matches(attributes) || !f.Exhausted() || f.Spent() > 1100 {
		t.Errorf("the evaluation took %d steps with a budget of 1000", f.Spent())
	}
}

func TestDamagedInputDoesNotPanic(t *testing.T) {
	random, valid := rand.New(rand.NewPCG(seeds.New(t), 0)), outcomes["true"]
	splice := func(a, b string) string { return a[:random.IntN(len(a)+1)] + b[random.IntN(len(b)+1):] }
	for range 50_000 {
		if f, err := Compile(splice(valid[random.IntN(len(valid))], valid[random.IntN(len(valid))]), 1000); err == nil {
			f.Matches(splice(attributes, attributes))
		}
	}
}

func TestIndexedListsGiveTheSameResults(t *testing.T) {
	items := []string{`0`, `-0`, `5`, `"5"`, `"5.0"`, `"abc"`, `""`, `"nan"`, `true`, `null`}
	for _, part := range append([]string{`.l`, `0/0`}, items...) {
		for i := range len(items) * len(items) {
			text := part + " in [" + items[i/len(items)] + "," + items[i%len(items)] + "]"
			f, err := Compile(text, 1000)
			if err != nil {
				t.Fatal(err)
			}
			want := f.Matches(attributes)
			if f.IndexLists(); f.Matches(attributes) != want {
				t.Errorf("%s: the indexed list does not give %v", text, want)
			}
		}
	}
}
