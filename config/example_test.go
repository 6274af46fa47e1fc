package config_test

import (
	"fmt"
	"log"
	"strings"

	"github.com/quorate/quorate/config"
)

// Options on the command line override the configuration, which "-" reads from standard input.
func ExampleLoad() {
	in, err := config.ParseArgs([]string{"-", "--port", "7001"})
	if err != nil {
		log.Fatal(err)
	}
	cfg, err := config.Load(in, strings.NewReader("port 7000\nmaxmemory 64mb\n"), config.Options{})
	if err != nil {
		log.Fatal(err)
	}
	s := cfg.Current()
	fmt.Println(s.Port, s.MaxMemory)
	// Output: 7001 67108864
}

// Set changes all of the given directives or none of them.
func ExampleConfig_Set() {
	cfg, err := config.Load(config.Invocation{}, nil, config.Options{})
	if err != nil {
		log.Fatal(err)
	}
	cfg.OnChange("maxmemory", func(s *config.Settings) { fmt.Println("new limit:", s.MaxMemory) })

	if err := cfg.Set([]string{"maxmemory", "1mb"}, true); err != nil {
		log.Fatal(err)
	}
	err = cfg.Set([]string{"maxmemory", "2mb", "timeout", "soon"}, true)
	fmt.Println("rejected:", err != nil)
	fmt.Println(cfg.Get("maxmemory"))
	// Output:
	// new limit: 1048576
	// rejected: true
	// [{maxmemory 1048576}]
}

func ExampleSplit() {
	words, err := config.Split(`dir "/var/lib/my data"`)
	fmt.Printf("%q %v\n", words, err)
	// Output: ["dir" "/var/lib/my data"] <nil>
}
