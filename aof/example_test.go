package aof_test

import (
	"errors"
	"fmt"
	"log"
	"strings"

	"github.com/quorate/quorate/aof"
)

// A crash can leave an incomplete command at the end of a file. Offset returns the length to which
// the file must be truncated.
func ExampleReader() {
	r := aof.NewReader(strings.NewReader("#TS:1700000000\r\n" +
		"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n" +
		"*2\r\n$3\r\nDEL\r\n$1"))
	for {
		args, err := r.Next()
		if err != nil {
			fmt.Println("truncated:", errors.Is(err, aof.ErrTruncated))
			break
		}
		fmt.Printf("%q\n", args)
	}
	fmt.Println("valid bytes:", r.Offset())
	// Output:
	// ["SET" "k" "v"]
	// truncated: true
	// valid bytes: 43
}

func ExampleParseManifest() {
	m, err := aof.ParseManifest(strings.NewReader(`file appendonly.aof.2.base.rdb seq 2 type b
file appendonly.aof.1.incr.aof seq 1 type h
file appendonly.aof.2.incr.aof seq 2 type i
`))
	if err != nil {
		log.Fatal(err)
	}
	for _, f := range m.Files() { // in load order, without history files
		fmt.Println(f.Name)
	}
	// Output:
	// appendonly.aof.2.base.rdb
	// appendonly.aof.2.incr.aof
}
