package rdb_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
)

// This example writes an RDB file with one key and reads it back.
func Example() {
	value := keyspace.NewString([]byte("hello"))
	var e rdb.Encoder
	e.Header()
	e.SelectDB(3)
	e.Key("greeting", 1700000000000, &value)

	var file bytes.Buffer
	w := rdb.NewWriter(&file)
	if _, err := w.Write(e.Bytes()); err != nil {
		log.Fatal(err)
	}
	if err := w.Finish(); err != nil {
		log.Fatal(err)
	}

	d := rdb.NewDecoder(&file)
	for {
		rec, err := d.Next()
		if err == io.EOF { // the checksum has been verified
			break
		} else if err != nil {
			log.Fatal(err)
		}
		if rec.Kind == rdb.KeyValue {
			fmt.Printf("db %d: %s=%s until %d\n", rec.DB, rec.Key, rec.Value.Str(nil), rec.ExpireAt)
		}
	}
	// Output: db 3: greeting=hello until 1700000000000
}

func ExampleParseDump() {
	value := keyspace.NewString([]byte("hello"))
	payload := rdb.AppendDump(nil, &value)

	limits := keyspace.DefaultLimits()
	restored, err := rdb.ParseDump(payload, &limits)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s %s\n", restored.Kind(), restored.Str(nil))

	payload[2] ^= 1
	_, err = rdb.ParseDump(payload, &limits)
	fmt.Println("damage detected:", errors.Is(err, rdb.ErrDump))
	// Output:
	// string hello
	// damage detected: true
}
