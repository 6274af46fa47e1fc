package listpack_test

import (
	"errors"
	"fmt"

	"github.com/quorate/quorate/fsm/listpack"
)

func ExampleLP() {
	lp := listpack.New()
	for _, s := range []string{"apple", "42", "042"} {
		lp = lp.Append([]byte(s))
	}
	var scratch listpack.Scratch
	for p := lp.First(); p >= 0; p = lp.Next(p) {
		_, _, isInt := lp.Element(p)
		fmt.Printf("%s, stored as an integer: %t\n", lp.Get(p, &scratch), isInt)
	}
	// Output:
	// apple, stored as an integer: false
	// 42, stored as an integer: true
	// 042, stored as an integer: false
}

// Untrusted bytes must be validated before they are converted to an LP.
func ExampleValid() {
	b := []byte("\x0b\x00\x00\x00\x01\x00\x82hi\x03\xff")
	if listpack.Valid(b) == nil {
		fmt.Println("elements:", listpack.LP(b).Len())
	}
	fmt.Println("truncation detected:", errors.Is(listpack.Valid(b[:9]), listpack.ErrCorrupt))
	// Output:
	// elements: 1
	// truncation detected: true
}
