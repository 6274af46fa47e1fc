package tool

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strconv"
	"strings"

	"github.com/quorate/quorate/manager/remote"
)

// This file shows and changes the regions of a managed database: separate servers that replicate
// the same data asynchronously. The "home" of a key is its primary region, which executes its
// writes. The action home changes that region without losing writes, whereas promote fails over
// when it is unreachable. A new region needs the shared region secret to join.

// regionActions maps each action of "quorate manager database regions" to the API field for its
// argument, or to "" if it takes none.
var regionActions = map[string]string{"secret": "", "promote": "", "leave": "", "home": "region", "unhome": "pattern", "remove": "region", "join": "address"}

func managerRegions(c *call) action {
	f := newManagerFlags(c)
	yes := f.Bool("yes", false, "With promote, confirm that writes that only an unreachable primary region has will be lost")
	keys := f.String("keys", "", "With home, apply only to keys that match `PATTERN`, such as lock:*. The default is all keys that match no other pattern")
	return func(ctx context.Context, words []string, out, _ io.Writer) error {
		order, fields := "", map[string]string{}
		if len(words) > 1 {
			order = words[1]
			field, known := regionActions[order]
			if !known || (field != "") != (len(words) == 3) {
				return misused(f.call, "invalid action: expected secret, home REGION, home ALL, unhome PATTERN, promote, remove REGION, join HOST:PORT or leave")
			}
			if field != "" {
				fields[field] = words[2]
			}
		}
		if *keys != "" && order != "home" {
			return misused(f.call, "--keys applies only to \"home\"")
		}
		if *keys != "" {
			fields["pattern"] = *keys
		}
		if order == "promote" && !*yes {
			return misused(f.call, "promote removes the unreachable regions and loses the writes that only they have: add --yes to confirm, or use \"home REGION\" to switch without loss")
		}
		c, err := f.client(ctx, false)
		if err != nil {
			return f.failed(err)
		}
		d, err := c.Find(ctx, words[0])
		if err != nil {
			return f.failed(err)
		}
		said := ""
		switch order {
		case "":
			return f.failed(f.regions(ctx, c, d, out))
		case "secret":
			said, err = c.RegionSecret(ctx, d.ID)
		default:
			said, err = c.OrderRegions(ctx, d.ID, order, fields)
		}
		switch {
		case err != nil:
			return f.failed(err)
		case f.json:
			return f.print(map[string]string{map[bool]string{true: "secret", false: "description"}[order == "secret"]: said})
		}
		_, err = fmt.Fprintln(out, remote.Clean(said))
		return err
	}
}

func (f *managerFlags) regions(ctx context.Context, c *remote.Client, d *remote.Database, out io.Writer) error {
	now, err := c.Regions(ctx, d.ID)
	switch {
	case err != nil:
		return err
	case f.json:
		return f.print(now)
	}
	if err := remote.RegionsTable(now).Write(out); err != nil {
		return err
	}
	if len(now.Homes) > 1 { // With one primary region, the table above already shows it.
		if err := remote.HomesTable(now).Write(out); err != nil {
			return err
		}
	}
	only := strconv.FormatInt(now.OnlyHere, 10)
	if now.OnlyHere < 0 {
		only = "not counted yet"
	}
	_, err = fmt.Fprintf(out, "Writes that only this region has, which would be lost with it: %s.\n", only)
	return err
}

// addRegionSource sets the fields that make a new database a secondary region of the one at
// address. It prompts for the region secret, to keep it off the command line.
func addRegionSource(ctx context.Context, progress io.Writer, address string, fields map[string]any) error {
	secret, err := askSecret(ctx, progress, "Region secret: ")
	if secret = strings.TrimSpace(secret); err == nil && secret == "" {
		err = errors.New(`it is empty: to get it, run "quorate manager database regions DATABASE secret" in the other cluster`)
	}
	if err != nil {
		return fmt.Errorf("read the region secret: %w", err)
	}
	uri := url.URL{Scheme: "redis", User: url.UserPassword("admin", secret), Host: address}
	fields["replica_sources"] = []map[string]string{{"uri": uri.String()}}
	return nil
}
