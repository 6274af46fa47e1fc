package command_test

import (
	"bytes"
	"fmt"

	"github.com/quorate/quorate/command"
)

// The owner of a table chooses the type of its handlers.
func ExampleTable() {
	table := command.NewTable[func(args [][]byte)]()
	table.Add(&command.Spec{Name: "ECHO", Arity: 2}, func(args [][]byte) {
		fmt.Printf("%s\n", args[1])
	})

	for _, request := range []string{"echo hello", "ECHO", "SHOUT hello"} {
		args := bytes.Fields([]byte(request))
		switch cmd := table.Find(args[0]); {
		case cmd == nil:
			fmt.Println("unknown command")
		case !cmd.Spec.ArityOK(len(args)):
			fmt.Println("wrong number of arguments for", cmd.Spec.FullName())
		default:
			cmd.Item(args)
		}
	}
	// Output:
	// hello
	// wrong number of arguments for echo
	// unknown command
}

func ExampleSpec_AppendKeys() {
	mset := command.Spec{
		Name: "MSET", Arity: -3, Flags: command.Write,
		Keys: []command.KeySpec{{Flags: command.KeyOW, Pos: 1, Last: -1, Step: 2}},
	}
	args := bytes.Fields([]byte("MSET name Ada city London"))
	if indexes, ok := mset.AppendKeys(nil, args); ok {
		for _, i := range indexes {
			fmt.Printf("%d %s\n", i, args[i])
		}
	}
	// Output:
	// 1 name
	// 3 city
}
