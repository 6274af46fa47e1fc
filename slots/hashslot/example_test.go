package hashslot_test

import (
	"fmt"

	"github.com/quorate/quorate/slots/hashslot"
)

// Keys with the same hash tag, the part in braces, are in the same slot.
func ExampleOf() {
	for _, key := range []string{"foo", "bar", "{foo}:followers"} {
		fmt.Println(key, hashslot.Of([]byte(key)))
	}
	// Output:
	// foo 12182
	// bar 5061
	// {foo}:followers 12182
}

func ExampleTag() {
	key := "{" + hashslot.Tag(42) + "}:counter"
	fmt.Println(hashslot.Of([]byte(key)))
	// Output: 42
}
