package security

// index maps the strings of a list to their positions. A user may have very many passwords or
// patterns, and each new one is checked for duplicates. Most lists are short, so the index stays
// nil until the list is long. Its owner must reset it to nil after any change other than an append.
type index map[string]int

// longList is the list length at which the map is built.
const longList = 64

// find returns the position of text in a list of n elements, or -1. at returns element i.
func (x *index) find(n int, at func(i int) string, text string) int {
	if *x == nil && n >= longList {
		*x = make(index, 2*n)
		for i := range n {
			(*x)[at(i)] = i
		}
	}
	if *x != nil {
		if i, ok := (*x)[text]; ok {
			return i
		}
		return -1
	}
	for i := range n {
		if at(i) == text {
			return i
		}
	}
	return -1
}

// findIn is find for a slice of strings.
func (x *index) findIn(list []string, text string) int {
	return x.find(len(list), func(i int) string { return list[i] }, text)
}

// added records that text has been appended at position i.
func (x *index) added(text string, i int) {
	if *x != nil {
		(*x)[text] = i
	}
}
