package machines

import "fmt"

// DropLarge drops the packets from one machine to the others that exceed a size in bytes, as a
// wrong MTU does. It needs the program nft. Heal does not undo it.
func (w *Network) DropLarge(from, size int) error {
	rules := fmt.Sprintf("table ip large { chain in { type filter hook input priority 0;\n"+
		"ip saddr %s meta length > %d drop\n}\n}\n", w.hosts[from], size)
	for to := range w.hosts {
		if to == from {
			continue
		}
		if err := run(rules, "ip", "netns", "exec", w.Space(to), "nft", "-f", "-"); err != nil {
			return err
		}
	}
	return nil
}

// Throttle limits the traffic into each machine to a rate in Mbit/s. It needs the program tc. Heal
// does not undo it.
func (w *Network) Throttle(mbit int) error {
	for i := range w.hosts {
		err := run("", "tc", "qdisc", "replace", "dev", fmt.Sprint("qo", w.id, i), "root",
			"tbf", "rate", fmt.Sprint(mbit, "mbit"), "burst", "128kb", "latency", "50ms")
		if err != nil {
			return err
		}
	}
	return nil
}
