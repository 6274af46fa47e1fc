package glob_test

import (
	"fmt"

	"github.com/quorate/quorate/glob"
)

func ExampleMatch() {
	pattern := []byte("user:[0-9]*")
	for _, key := range []string{"user:42", "user:ada", "USER:7"} {
		exact, anyCase := glob.Match(pattern, []byte(key), false), glob.Match(pattern, []byte(key), true)
		fmt.Println(key, exact, anyCase)
	}
	// Output:
	// user:42 true true
	// user:ada false false
	// USER:7 false true
}
