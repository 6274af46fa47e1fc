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

// databaseRegions is the word of "quorate manager database" about its regions.
var databaseRegions = map[string]command{"regions": managerRegions}

// regionOrders has, for each, the field of the word behind it; "": there is none.
var regionOrders = map[string]string{"secret": "", "promote": "", "leave": "", "home": "region", "unhome": "pattern", "remove": "region", "join": "address"}

func managerRegions(ctx context.Context, args []string, out, progress io.Writer) error {
	f := newAskFlags("database regions", out, progress)
	yes := f.Bool("yes", false, "promotes, although writes that only the home has are lost if it doesn't answer")
	keys := f.String("keys", "", "`pattern` of the keys whose home is meant, such as lock:*; else all that match no other")
	words, err := parseWords(f.FlagSet, args, 1, 3, "the DATABASE")
	if err != nil {
		return err
	}
	order, fields := "", map[string]string{}
	if len(words) > 1 {
		order = words[1]
		field, known := regionOrders[order]
		if !known || (field != "") != (len(words) == 3) {
			return misused(f.FlagSet, "behind the DATABASE type nothing, or secret, home REGION, home ALL, unhome PATTERN, promote, remove REGION, join HOST:PORT or leave")
		}
		if field != "" {
			fields[field] = words[2]
		}
	}
	if *keys != "" && order != "home" {
		return misused(f.FlagSet, "--keys belongs to \"home\"")
	}
	if *keys != "" {
		fields["pattern"] = *keys
	}
	if order == "promote" && !*yes {
		return misused(f.FlagSet, "this gives up the regions that don't answer, with the writes that only they have: add --yes. \"home REGION\" loses nothing")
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

func (f *askFlags) regions(ctx context.Context, c *remote.Client, d *remote.Database, out io.Writer) error {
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
	if len(now.Homes) > 1 { // else the roles say it
		if err := remote.HomesTable(now).Write(out); err != nil {
			return err
		}
	}
	only := strconv.FormatInt(now.OnlyHere, 10)
	if now.OnlyHere < 0 {
		only = "they aren't counted yet"
	}
	_, err = fmt.Fprintf(out, "Writes that are only here, and would be lost with this region: %s.\n", only)
	return err
}

// copyOf adds to the fields of a new database that it is a copy of the region at an address. It asks for the secret, which doesn't belong on a command line.
func copyOf(ctx context.Context, progress io.Writer, address string, fields map[string]any) error {
	secret, err := askSecret(ctx, progress, "Secret of the regions: ")
	if secret = strings.TrimSpace(secret); err == nil && secret == "" {
		err = errors.New(`there is none: "quorate manager database regions DATABASE secret" shows it in the other cluster`)
	}
	if err != nil {
		return fmt.Errorf("read the secret of the regions: %w", err)
	}
	uri := url.URL{Scheme: "redis", User: url.UserPassword("admin", secret), Host: address}
	fields["replica_sources"] = []map[string]string{{"uri": uri.String()}}
	return nil
}
