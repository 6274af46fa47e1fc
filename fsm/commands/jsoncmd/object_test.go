package jsoncmd

import (
	"math"
	"slices"
	"testing"

	"github.com/quorate/quorate/fsm/rdb"
)

func items(values ...any) (b []byte) {
	for _, v := range values {
		switch v := v.(type) {
		case int:
			b = rdb.AppendUnsignedItem(b, uint64(v))
		case float64:
			b = rdb.AppendDoubleItem(b, v)
		case string:
			b = rdb.AppendStringItem(b, []byte(v))
		}
	}
	return b
}

// decodeTree returns the text of a document in version 0, or "" if it is invalid.
func decodeTree(b []byte) string {
	o, err := decode(treeVersion, nil, append([]byte{}, b...))
	if err == nil {
		o, err = decode(treeVersion, o, nil)
	}
	if err != nil {
		return ""
	}
	return o.(*document).root.String()
}

var treeSample = items(32, 2, 128, "a", 64, 6, 1, 2, "x\n", 4, 2.0, 8, -7, 16, "1", 16, "0", 128, "b", 32, 0)

func TestDecodeTree(t *testing.T) {
	if got, want := decodeTree(treeSample), `{"a":[null,"x\n",2.0,-7,true,false],"b":{}}`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	invalid := [][]byte{
		items(1, 1), items(3, 1), items(64, 1, 4, math.NaN()), items(32, 1, 1), items(64, 1, 128, "a", 1),
		items(64, -1, 1), items(2, "\xff"), append(slices.Repeat(items(64, 1), 129), items(1)...),
	}
	for n := range treeSample {
		invalid = append(invalid, treeSample[:n])
	}
	for _, b := range invalid {
		if got := decodeTree(b); got != "" {
			t.Errorf("%q is accepted as %s", b, got)
		}
	}
}

func FuzzDecodeTree(f *testing.F) {
	f.Add(treeSample)
	f.Fuzz(func(_ *testing.T, b []byte) { decodeTree(b) })
}
