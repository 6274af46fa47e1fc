package jsondoc

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/quorate/quorate/test/seeds"
)

func mustParse(t testing.TB, text string) Value {
	t.Helper()
	input := []byte(text)
	v, err := Parse(input)
	if err != nil {
		t.Fatalf("%.200s: %v", text, err)
	}
	clear(input) // Parse must not retain it.
	return v
}

// examples maps an input to its canonical text, or to its error.
var examples = map[string]string{
	" [ 1 ,\n{ \"a\" : null } , [ ] ] ":           `[1,{"a":null},[]]`,
	`{"a":1, "b":{"c":1,"c":2},"\u0061":3}`:       `{"a":3,"b":{"c":2}}`,
	`"\/\u00e9\ud83d\ude00\u000A\u001F\"\\"`:      `"/é😀\n\u001f\"\\"`,
	`[-0,1.50,1E2,1e16,0.00001,0.000001,1e-999]`:  `[-0.0,1.5,100.0,1e16,0.00001,1e-6,0.0]`,
	`[18446744073709551615,18446744073709551616]`: `[18446744073709551615,1.8446744073709552e19]`,
	`[-9223372036854775808,-9223372036854775809]`: `[-9223372036854775808,-9.223372036854776e18]`,
	``:                   "EOF while parsing a value at line 1 column 0",
	"[1,\n]":             "expected value at line 2 column 1",
	`{a:1}`:              "key must be a string at line 1 column 2",
	`1 2`:                "trailing characters at line 1 column 3",
	`[01]`:               "invalid number at line 1 column 4",
	`1e999`:              "number out of range at line 1 column 5",
	`"\ud83d"`:           "invalid escape at line 1 column 2",
	"\"\xff\"":           "invalid UTF-8 at line 1 column 2",
	nested(MaxDepth):     nested(MaxDepth),
	nested(MaxDepth + 1): ErrDepth.Error(),
}

func nested(depth int) string { return strings.Repeat("[", depth) + strings.Repeat("]", depth) }

func TestParse(t *testing.T) {
	for input, want := range examples {
		v, err := Parse([]byte(input))
		if v.String() != want && fmt.Sprint(err) != want {
			t.Errorf("%s: got %s, %v; want %s", input, v, err, want)
		}
	}
}

func TestNestedDuplicates(t *testing.T) {
	text := strings.Repeat(`{"a":1,"a":`, 100) + `"` + strings.Repeat("x", 1<<20) + `"` + strings.Repeat("}", 100)
	if _, err := Parse([]byte(text)); !errors.Is(err, errDuplicates) {
		t.Errorf("got %v, want %v", err, errDuplicates)
	}
}

// TestFloatSpelling checks that the parser keeps a number's text only if it is canonical.
func TestFloatSpelling(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.New(t), 0))
	for range 50000 {
		text := strconv.FormatFloat(r.NormFloat64()*math.Pow10(r.IntN(30)-10), 'f', 1+r.IntN(18), 64)
		f, _ := strconv.ParseFloat(text, 64)
		if got := mustParse(t, text); got != NewFloat(f) || got.Float() != f || got.Kind() != Float {
			t.Fatalf("%s: got %s, want %s", text, got, NewFloat(f))
		}
	}
}

// checkFastPath reports whether the fast path accepts text, which the parser must then leave unchanged.
func checkFastPath(t *testing.T, text string) bool {
	t.Helper()
	p, fast := parser{in: text}, isPlainCanonical(text)
	if fast && (!p.value(0) || p.since(0, 0) != text) {
		t.Fatalf("%q is not canonical: %v", text, p.err)
	}
	return fast
}

func TestFastPath(t *testing.T) {
	const valid = `{"a":[0,-1,-0.5,10.0,true,false,null,"",[]],"b":{"a":{},"":[{"b":1}]},"c":"x"}`
	if !checkFastPath(t, valid) {
		t.Fatal("the fast path does not accept its example")
	}
	r := rand.New(rand.NewPCG(seeds.New(t), 0))
	for range 200_000 {
		text := valid
		for range 1 + r.IntN(3) {
			at, from := r.IntN(len(text)-1), r.IntN(len(valid))
			text = text[:at] + (valid + " \\")[from:from+r.IntN(4)] + text[at+r.IntN(3):]
		}
		checkFastPath(t, text)
		checkFastPath(t, text[:r.IntN(len(text))])
	}
}

// native converts v to the types of encoding/json.
func native(v Value) any {
	array, object := []any{}, map[string]any{}
	for _, m := range v.Members(0) {
		array = append(array, native(m.Value))
		object[m.Key.Name()] = array[len(array)-1]
	}
	return [...]any{nil, v.Bool(), v.Float(), v.Float(), v.Str(), array, object}[v.Kind()]
}

// FuzzParse compares with encoding/json, which differs only in its depth limit and in repairing
// invalid Unicode.
func FuzzParse(f *testing.F) {
	for input := range examples {
		f.Add(input)
	}
	f.Fuzz(func(t *testing.T, input string) {
		checkFastPath(t, input)
		padded := `{"a":[` + input + `,"` + strings.Repeat("x", FlatSize-20) + `"],"b":` + input + "}"
		for _, text := range []string{input, padded} {
			var want any
			wantErr := json.Unmarshal([]byte(text), &want)
			switch v, err := Parse([]byte(text)); {
			case err != nil:
				if wantErr == nil && !errors.Is(err, ErrDepth) && utf8.ValidString(text) && !strings.Contains(strings.ToLower(text), `\ud`) {
					t.Fatalf("%q: %v", text, err)
				}
			case wantErr != nil || !reflect.DeepEqual(native(v), want):
				t.Fatalf("%q: got %s, want %v, %v", text, v, want, wantErr)
			case mustParse(t, v.String()).String() != v.String() || v.Size() != len(v.String()):
				t.Fatalf("%q: %s is not canonical", text, v)
			case v.Kind() == String && v.StrLen() != len(v.Str()):
				t.Fatalf("%q: StrLen is %d", text, v.StrLen())
			}
		}
	})
}
