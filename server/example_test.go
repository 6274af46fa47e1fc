package server_test

import (
	"context"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/server"
)

// This example runs a server until it receives a signal or a client sends SHUTDOWN.
func Example() {
	in, err := config.ParseArgs([]string{"--port", "6380", "--dir", "/var/lib/quorate"})
	if err != nil {
		log.Fatal(err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := server.Run(ctx, stop, in, os.Stdin); err != nil {
		log.Print(err)
	}
}
