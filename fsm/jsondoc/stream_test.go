package jsondoc

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/seeds"
)

func parseInPieces(text []byte, size int) (Value, error) {
	s := NewStream(len(text))
	for piece := range slices.Chunk(text, size) {
		if err := s.Add(piece); err != nil {
			return Value{}, err
		}
	}
	return s.Value()
}

// TestStreamAgainstParse compares the two on valid texts, and on texts with a few random edits.
func TestStreamAgainstParse(t *testing.T) {
	const alphabet = "[]{}:,\"\\ 1ae\x00"
	r := rand.New(rand.NewPCG(seeds.New(t), 0))
	long := `"` + strings.Repeat("x", 2*FlatSize) + `"`
	for _, valid := range []string{
		` {"a" : [1e2, -0, null, {}, []], "b\\": "\u0061\",]", "\u0061": {"a":1,"a":true}} `,
		`[1,"a"]`, `{"a":1}`, `[]`, `{}`, ` "a"`, `1`, nested(MaxDepth), nested(MaxDepth + 1),
		repeated("{}", `"%d":[1, "a"]`, 3*FlatSize), repeated("{}", `"a":%d`, 3*FlatSize),
		long, `{"a":` + long + `}`, `{"a":1,` + long + `: ` + long + `,"b":[` + long + `,1],"c":` + long + `,"d":2}`,
	} {
		for i := range min(10_000, 2_000_000/len(valid)) {
			text := []byte(valid)
			for range i % 3 {
				at, c := r.IntN(len(text)+1), r.IntN(len(alphabet))
				text = slices.Replace(text, at, min(at+r.IntN(2), len(text)), []byte(alphabet[c:c+r.IntN(2)])...)
			}
			want, wantErr := Parse(text)
			got, err := parseInPieces(text, 1+r.IntN(20))
			if got.String() != want.String() || (err == nil) != (wantErr == nil) {
				t.Fatalf("%.200q: got %.200s, %v; want %.200s, %v", text, got, err, want, wantErr)
			}
		}
	}
}
