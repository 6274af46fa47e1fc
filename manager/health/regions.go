package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/regions/roster"
)

// This file reports the problems of databases that replicate across regions, for the status display
// and alerts. It works from the local region's view, in which Regions[0] is that region itself.
// Homes names the primary region of each key pattern, which executes its writes. The role
// "given-up" means that the other regions have removed this one.

// regions returns the cross-region replication problems. Each database gets at most one finding,
// for the root cause: an unreachable region also lags, for example.
func (c *Cluster) regions() (all []Finding) {
	for i := range c.Databases {
		d := &c.Databases[i]
		if d.Regions == nil || len(d.Regions.Regions) == 0 || d.Unserved {
			continue
		}
		if f := cmp.Or(c.regionRemoved(d), c.cutOff(d), c.stuck(d), c.lagging(d)); f != nil {
			all = append(all, *f)
		}
	}
	return all
}

// regionFinding returns a finding with its alert. The suggested action is "quorate manager database
// regions NAME", followed by words.
func (c *Cluster) regionFinding(d *Database, level Level, alert string, value float64, words, text string) *Finding {
	return &Finding{Level: level, Type: alert, Database: d.ID, Text: d.Name + " " + text, Alerts: c.raises(alert, d.ID, value),
		Action: strings.TrimSpace("quorate manager database regions " + d.Name + " " + words)}
}

// onlyHere returns a sentence about the writes that would be lost with this region, or "". The
// count is usually an upper bound, because an unreachable region may have received writes since its
// last acknowledgment.
func onlyHere(now *roster.Status) string {
	if now.OnlyHere <= 0 {
		return ""
	}
	before := " Up to "
	if now.Role == "given-up" {
		before = " "
	}
	return before + counted(int(now.OnlyHere), "write exists", "writes exist") + " only in this region."
}

func (c *Cluster) regionRemoved(d *Database) *Finding {
	if d.Regions.Role != "given-up" {
		return nil
	}
	return c.regionFinding(d, Error, events.RegionStuck, 0, "join HOST:PORT", "was removed by the other regions and is rejecting writes."+onlyHere(d.Regions))
}

func (c *Cluster) cutOff(d *Database) *Finding {
	var away, waiting []string
	for _, r := range d.Regions.Regions[1:] {
		if !r.Reached {
			away = append(away, r.Name)
		}
	}
	if len(away) == 0 {
		return nil
	}
	for _, h := range d.Regions.Homes {
		if slices.Contains(away, h.Region) {
			waiting = append(waiting, h.Pattern)
		}
	}
	level, text := Warning, "cannot reach region "+list(away, "or")
	if slices.Contains(waiting, "*") {
		level, text = Error, text+" and is rejecting writes because its primary region is unreachable"
	} else if len(waiting) > 0 {
		level, text = Error, text+" and is rejecting commands for "+list(waiting, "and")
	}
	return c.regionFinding(d, level, events.RegionAway, 0, "", text+"."+onlyHere(d.Regions))
}

func (c *Cluster) stuck(d *Database) *Finding {
	why := d.Regions.Regions[0].Problem
	if why == "" {
		return nil
	}
	return c.regionFinding(d, Warning, events.RegionStuck, 0, "", "is not receiving writes from other regions: "+strings.TrimSuffix(events.Line(why), ".")+".")
}

func (c *Cluster) lagging(d *Database) *Finding {
	var latest roster.Row
	for _, r := range d.Regions.Regions {
		if r.Role != "joining" && r.Late > latest.Late {
			latest = r
		}
	}
	by := time.Duration(latest.Late) * time.Millisecond
	f := c.regionFinding(d, Warning, events.RegionLate, by.Seconds(), "",
		fmt.Sprintf("has a replication lag of %s in region %s, which is missing %s.", by.Round(time.Second), latest.Name, counted(int(latest.Lacks), "write", "writes")))
	if f.Alerts == nil {
		return nil
	}
	return f
}
