package resp_test

import (
	"fmt"

	"github.com/quorate/quorate/resp"
)

// The same calls produce the right reply for either version of the protocol.
func ExampleWriter() {
	for _, proto := range []int{2, 3} {
		w := resp.Writer{Proto: proto}
		w.Map(1)
		w.BulkString("owner")
		w.Null()
		fmt.Printf("RESP%d: %q\n", proto, w.Buf)
	}
	// Output:
	// RESP2: "*2\r\n$5\r\nowner\r\n$-1\r\n"
	// RESP3: "%1\r\n$5\r\nowner\r\n_\r\n"
}

// InsertArray writes the header of an array whose length is not known in advance.
func ExampleWriter_InsertArray() {
	w := resp.Writer{Proto: 2}
	mark, count := w.Mark(), 0
	for _, n := range []int64{3, -1, 7} {
		if n > 0 {
			w.Int(n)
			count++
		}
	}
	w.InsertArray(mark, count)
	fmt.Printf("%q\n", w.Buf)
	// Output: "*2\r\n:3\r\n:7\r\n"
}

func ExampleSplit() {
	fmt.Printf("%q\n", resp.Split([]byte("+OK\r\n*2\r\n:1\r\n:2\r\n")))
	// Output: ["+OK\r\n" "*2\r\n:1\r\n:2\r\n"]
}
