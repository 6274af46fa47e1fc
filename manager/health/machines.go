package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/events"
)

// This file finds the problems of machines, such as being down, having a failed server or running
// different releases. Each becomes a Finding: a sentence and a remedy, which the console and
// "quorate manager status" show. c.raises attaches an alert to it, if that alert is enabled. A
// planned restart is shown, but raises no alert.

func (c *Cluster) machines() (all []Finding) {
	versions, order := map[string][]int{}, []string{}
	for _, m := range c.Machines {
		if m.Version != "" {
			if versions[m.Version] == nil {
				order = append(order, m.Version)
			}
			versions[m.Version] = append(versions[m.Version], m.ID)
		}
		add := func(level Level, kind, action, format string, args ...any) {
			all = append(all, Finding{Level: level, Type: kind, Machine: m.ID, Action: action, Text: fmt.Sprintf(format, args...)})
		}
		if since := c.Now.Add(-m.Away).UTC().Truncate(time.Second); m.Away > 0 {
			if m.Serving {
				add(Warning, "manager_down", fmt.Sprintf("Restart the manager on machine %d.", m.ID),
					"The manager on machine %d has not responded since %s UTC. Its databases are still running.", m.ID, since.Format("15:04"))
			} else {
				add(Warning, "node_failed", fmt.Sprintf("Restart machine %d.", m.ID), "Machine %d has been down since %s UTC.", m.ID, since.Format("15:04"))
			}
			if !m.Planned {
				all[len(all)-1].Alerts = c.raises(events.MachineDown, 0, 0)
			}
			all[len(all)-1].Since = since
		}
		if len(m.Problems) > 0 {
			add(Warning, "server_failed", "", "A server on machine %d is not running: %s.", m.ID, strings.TrimSuffix(strings.Join(m.Problems, "; "), "."))
			all[len(all)-1].Alerts = c.raises(events.MachineServerFailed, 0, 0)
		}
		if m.Zone == "" && slices.ContainsFunc(c.Machines, func(other Machine) bool { return other.Zone != "" }) {
			add(Info, "no_zone", fmt.Sprintf("quorate manager machine zone %d ZONE", m.ID), "Machine %d has no zone, although other machines have one.", m.ID)
		}
		if m.Leaving {
			add(Info, "leaving", "", "Machine %d is being removed: its data is moving to other machines.", m.ID)
		}
	}
	if len(c.Machines) == 2 && len(c.atRisk()) == 0 {
		all = append(all, Finding{Level: Info, Type: "two_machines", Text: "A cluster of two machines cannot fail over automatically.",
			Action: "On a third machine, run: quorate manager join ADDRESS"})
	}
	if len(order) > 1 {
		text := make([]string, len(order))
		for i, v := range order {
			text[i] = fmt.Sprintf("%s (%s)", v, machinesNamed(versions[v], "and"))
		}
		all = append(all, Finding{Level: Info, Type: "several_releases", Text: "The managers run different releases: " + list(text, "and") + ".",
			Action: "Upgrade the older ones.", Alerts: c.raises(events.SeveralReleases, 0, 0)})
	}
	return all
}
