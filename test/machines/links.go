package machines

import (
	"errors"
	"fmt"
	"slices"
)

// Lose has so many of a hundred packets from one machine to another get lost. It needs the program nft.
func (w *Network) Lose(from, to, percent int) error {
	w.loss[to][from] = percent
	return w.filter(to)
}

// Cut breaks the links, in both directions, between machines of which broken says so, and mends all others.
func (w *Network) Cut(broken func(a, b int) bool) error {
	var errs []error
	for to := range w.hosts {
		for from := range w.hosts {
			w.loss[to][from] = 0
			if from != to && broken(min(from, to), max(from, to)) {
				w.loss[to][from] = 100
			}
		}
		errs = append(errs, w.filter(to))
	}
	return errors.Join(errs...)
}

// filter replaces the rules of a machine in one step.
func (w *Network) filter(to int) error {
	rules := "table ip quorate {}\ndelete table ip quorate\ntable ip quorate { chain in { type filter hook input priority 0;\n"
	for from, percent := range w.loss[to] {
		switch {
		case percent >= 100:
			rules += fmt.Sprintf("ip saddr %s drop\n", w.hosts[from])
		case percent > 0:
			rules += fmt.Sprintf("ip saddr %s numgen random mod 100 < %d drop\n", w.hosts[from], percent)
		}
	}
	return run(rules+"}\n}\n", "ip", "netns", "exec", w.Space(to), "nft", "-f", "-")
}

// Slow limits what a machine sends to 1 Mbit/s, so that its messages wait for each other. It needs the program tc.
func (w *Network) Slow(i int) error {
	w.slow[i] = true
	return w.qdisc(i, "replace", "tbf", "rate", "1mbit", "burst", "4kb", "latency", "500ms")
}

// qdisc changes the queueing discipline of each interface through which packets leave a machine.
func (w *Network) qdisc(i int, verb string, args ...string) (err error) {
	devices := []string{"eth0"}
	if w.delayed() {
		devices = append(devices, delayDevice)
	}
	for _, device := range devices {
		command := []string{"-n", w.Space(i), "qdisc", verb, "dev", device, "root"}
		err = errors.Join(err, run("", "tc", append(command, args...)...))
	}
	return err
}

// Heal ends what Lose, Cut and Slow have begun.
func (w *Network) Heal() error {
	var errs []error
	for i := range w.hosts {
		if w.slow[i] {
			w.slow[i] = false
			errs = append(errs, w.qdisc(i, "del"))
		}
		if slices.Max(w.loss[i]) > 0 {
			clear(w.loss[i])
			errs = append(errs, w.filter(i))
		}
	}
	return errors.Join(errs...)
}
