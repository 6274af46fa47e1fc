package certs_test

import (
	"fmt"
	"log"
	"os"
	"path/filepath"

	"github.com/quorate/quorate/certs"
	"github.com/quorate/quorate/certs/certtest"
)

// A Keeper picks up a renewed certificate. If the files become invalid, it keeps the last valid one.
func ExampleKeeper_Refresh() {
	check := func(err error) {
		if err != nil {
			log.Panic(err)
		}
	}
	dir, err := os.MkdirTemp("", "certs")
	check(err)
	defer os.RemoveAll(dir)
	ca := certtest.NewCA("Example CA", certtest.Leaf{})
	check(ca.Write(dir))
	check(ca.IssueTo(dir, "node", certtest.Leaf{}))

	id := certs.Identity{
		CertFile: filepath.Join(dir, "node.crt"),
		KeyFile:  filepath.Join(dir, "node.key"),
	}
	trust := certs.Trust{File: filepath.Join(dir, "ca.crt")}
	keeper, err := certs.Open(certs.Options{Server: id, Trust: trust})
	check(err)

	check(ca.IssueTo(dir, "node", certtest.Leaf{}))
	changed, err := keeper.Refresh()
	check(err)
	fmt.Println("renewed:", changed)

	renewed := keeper.Server()
	check(os.WriteFile(id.CertFile, []byte("not a certificate"), 0o600))
	_, err = keeper.Refresh()
	fmt.Println("invalid file rejected:", err != nil)
	fmt.Println("certificate kept:", keeper.Server() == renewed)
	// Output:
	// renewed: true
	// invalid file rejected: true
	// certificate kept: true
}
