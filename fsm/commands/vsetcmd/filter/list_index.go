package filter

// This file speeds up conditions such as `.year in [1999, 2004]` in the FILTER of VSIM, which is
// evaluated for every candidate of a vector search. Hash maps replace a scan of the list. A string
// and a number are compared as numbers, so the index also has each string's numeric value.

// A listIndex finds a value in a constant list, by the rules of Filter.equal.
type listIndex struct {
	strings   map[string]bool
	numbers   map[float64]bool
	converted map[float64]bool // The strings, as numbers.
	null      bool
}

// IndexLists makes the operator "in" take constant time for the lists in the expression.
func (f *Filter) IndexLists() {
	for i := range f.program {
		if v := &f.program[i].operand; len(v.list) > 1 {
			v.index = newListIndex(f, v.list)
		}
	}
}

func newListIndex(f *Filter, list []value) *listIndex {
	x := &listIndex{strings: map[string]bool{}, numbers: map[float64]bool{}, converted: map[float64]bool{}}
	for _, item := range list {
		switch item.kind {
		case nullKind:
			x.null = true
		case stringKind:
			x.strings[item.text], x.converted[f.number(item)] = true, true
		default:
			x.numbers[item.number] = true
		}
	}
	return x
}

func (x *listIndex) contains(f *Filter, v value) bool {
	switch f.spent += int64(stepsPerConversion + len(v.text)/bytesPerStep); v.kind {
	case nullKind:
		return x.null
	case stringKind:
		return x.strings[v.text] || len(x.numbers) > 0 && x.numbers[f.number(v)]
	default:
		return x.numbers[v.number] || x.converted[v.number]
	}
}
