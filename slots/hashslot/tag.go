package hashslot

import (
	"strconv"
	"sync"
)

// tags holds a hash tag for each slot. It is computed on first use, which takes a few milliseconds.
var tags = sync.OnceValue(func() *[Count]string {
	all := new([Count]string)
	for n, left := int64(0), Count; left > 0; n++ {
		tag := strconv.FormatInt(n, 36)
		if at := &all[Of([]byte(tag))]; *at == "" {
			*at = tag
			left--
		}
	}
	return all
})

// Tag returns a short alphanumeric hash tag for a slot. Keys that start with "{tag}" hash to it.
func Tag(slot uint16) string { return tags()[slot] }
