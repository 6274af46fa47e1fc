// Package effects previews the effects of a change to a database: which machines need memory, what
// moves, and what clients notice. A caller that uses ?dry_run therefore need not know how memory is
// counted.
//
// Packages requests and place decide whether the change is possible, and their errors state how
// much is missing.
package effects

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/bytesize"
	"github.com/quorate/quorate/manager/place"
	"github.com/quorate/quorate/manager/state"
)

// Effect describes the consequences of changing one field.
type Effect struct {
	Field string `json:"field"` // its name in the REST API
	Text  string `json:"text"`  // one or more sentences
	// Destructive is set if the change deletes data, locks clients out or lets anyone in.
	Destructive bool `json:"destructive,omitempty"`
}

// CustomHashing explains what a custom hashing policy does.
const CustomHashing = "The hashing policy is stored, but does not affect where keys are placed. Multi-key commands, transactions and scripts work across shards without it."

// OfNew describes the resources that a new database needs. Its members must already be placed.
func OfNew(d *state.Database) []Effect {
	on, beside := machines(inMemory(d)), ""
	if w := d.Witness(); w != nil {
		beside = fmt.Sprintf(" Machine %d is the witness and stores the data on disk.", w.Machine)
	}
	if d.Wanted.Size == 0 {
		return []Effect{{Field: "memory_size", Text: fmt.Sprintf("The data is stored on %s with no memory limit, so it can use all available memory.", on) + beside}}
	}
	text := fmt.Sprintf("Holds up to %s of data on %s.", bytesize.Text(d.Wanted.Memory()), on)
	if need := bytesize.Text(place.Need(&d.Wanted)); len(d.Members) > 1 {
		text += fmt.Sprintf(" Each machine reserves %s, including buffers and snapshots.", need)
	} else {
		text += fmt.Sprintf(" The machine reserves %s, including buffers and snapshots.", need)
	}
	return []Effect{{Field: "memory_size", Text: text + beside}}
}

// Of returns the effects of replacing d.Wanted with the settings in is. used is the size of the
// database's data in bytes, and up reports whether a machine is reachable.
func Of(s *state.State, d *state.Database, is *state.Wanted, used int64, up func(machine int) bool) []Effect {
	was, all := &d.Wanted, []Effect{}
	add := func(differs bool, field, format string, args ...any) {
		if differs {
			all = append(all, Effect{Field: field, Text: fmt.Sprintf(format, args...)})
		}
	}
	warn := func(differs bool, field, text string) {
		if differs {
			all = append(all, Effect{Field: field, Text: text, Destructive: true})
		}
	}
	unnoticed := " Clients are not affected."
	if field := evictsAtOnce(was, is, used); field != "" {
		unnoticed = ""
		warn(true, field, fmt.Sprintf("Keys are evicted immediately: the database holds %s of data, and the new limit is %s.", bytesize.Text(used), bytesize.Text(is.Memory())))
	}
	add(was.Name != is.Name, "name", "Clients are not affected: they connect by address and port.")
	more := place.Need(is) - place.Need(was)
	add(was.Size != is.Size && is.Size == 0, "memory_size", "The database can use all the memory of its machines.")
	add(was.Size != is.Size && is.Size != 0 && more > 0, "memory_size", "Reserves another %s.%s", perMachine(d, more), unnoticed)
	add(was.Size != is.Size && is.Size != 0 && more < 0, "memory_size", "Frees %s for other databases.%s", perMachine(d, -more), unnoticed)
	add(was.Size != is.Size && is.Size != 0 && more == 0, "memory_size", "Holds up to %s of data.%s", bytesize.Text(is.Memory()), unnoticed)
	add(!was.Replicated && is.Replicated, "replication", "%s", describeReplication(s, d, is, used, up))
	warn(was.Replicated && !is.Replicated, "replication", "Deletes the replicas on other machines. If its machine fails, the database becomes unavailable.")
	then := *d
	then.Wanted = *is
	if w := d.Witness(); w != nil && is.Replicated && !then.Witnessed() {
		field := map[bool]string{true: "shards_count", false: "witness"}[is.Witness]
		add(true, field, "The witness on machine %d becomes a third replica and reserves %s.", w.Machine, bytesize.Text(place.Need(is)))
	}
	add(was.Replicated && !d.Witnessed() && then.Witnessed(), "witness", "One of the three replicas becomes a witness: it keeps the data on disk only, which frees its memory.")
	if was.Shards != is.Shards {
		text := "Moves keys while the database stays available."
		if was.Shards == 1 {
			text += " Commands and scripts that use keys in several shards become slower."
		}
		add(true, "shards_count", "%s", text)
	}
	add(!slices.Equal(was.Hashing, is.Hashing), "shard_key_regex", "%s", CustomHashing)
	add(was.Dense != is.Dense, "shards_placement", "%s", map[bool]string{true: "One machine executes all writes.", false: "All of the database's machines execute writes."}[is.Dense])
	add(was.Zones != is.Zones && is.Zones, "rack_aware", "Replicas move until each is in a different zone.")
	add(was.Zones != is.Zones && !is.Zones, "rack_aware", "New replicas may share a zone. Existing replicas do not move.")
	add(was.Sync != is.Sync || !slices.Equal(was.Save, is.Save), "data_persistence", "%s", map[string]string{
		"always":   "Each write is on disk before it is acknowledged: writes are slower, but none is lost.",
		"everysec": "Writes are faster. If a majority of the replicas lose power at the same time, the last second of writes is lost.",
		"no":       "Writes are faster. If a majority of the replicas lose power at the same time, the writes that the operating system has not flushed are lost.",
	}[is.Sync])
	add(was.Eviction != is.Eviction, "eviction_policy", "%s", eviction(is, used))
	warn(was.TLS != is.TLS && is.TLS, "tls_mode", "New connections must use TLS, and clients need ca.pem. Existing connections stay open.")
	warn(was.TLS != is.TLS && !is.TLS, "tls_mode", "Clients that use TLS can no longer connect.")
	warn(!slices.Equal(was.Certificates, is.Certificates), "enforce_client_authentication", "Clients without one of these certificates can no longer connect.")
	add(was.Region != is.Region, "region", "Other clusters can use its secret to add secondary regions. Nothing is replicated until then, but writes become slightly slower.")
	warn(was.Region.Name != "" && was.TLS != is.TLS, "tls_mode", "Its regions cannot connect to each other until all have the same tls_mode.")
	add(was.Clients != is.Clients, "max_connections", "Applies to new connections. Existing connections stay open.")
	warn(!was.Closed && is.Closed, "default_user", "Clients can no longer connect without a user name.")
	add(was.Closed && !is.Closed && len(is.Passwords) > 0, "default_user", "Clients can connect without a user name.")
	warn(was.Closed && !is.Closed && len(is.Passwords) == 0, "default_user", "The database has no password, so anyone who reaches the port can use it.")
	warn(!slices.Equal(was.Passwords, is.Passwords) && len(is.Passwords) == 0, "authentication_redis_pass", "Anyone who can reach the port can use the database.")
	warn(len(was.Passwords) == 0 && len(is.Passwords) > 0, "authentication_redis_pass", "All clients are disconnected and get NOAUTH until they send the new password.")
	warn(!slices.Equal(was.Passwords, is.Passwords) && len(was.Passwords) > 0 && len(is.Passwords) > 0, "authentication_redis_pass", "New connections need the new password. Existing connections stay open.")
	return all
}

// evictsAtOnce returns the field whose change makes a database delete keys immediately, or "".
func evictsAtOnce(was, is *state.Wanted, used int64) string {
	switch {
	case is.Size == 0 || used <= is.Memory() || is.Eviction == "noeviction":
	case was.Size != is.Size:
		return "memory_size"
	case was.Memory() != is.Memory():
		return "replication"
	case was.Eviction != is.Eviction:
		return "eviction_policy"
	}
	return ""
}

// describeReplication describes where a database gets replicas when replication is enabled.
func describeReplication(s *state.State, d *state.Database, is *state.Wanted, used int64, up func(int) bool) string {
	then := *d
	then.Wanted = *is
	ids, problem := place.Members(s, &then, up)
	if problem != nil || len(ids) == 0 {
		return "Replicates the data to other machines."
	}
	on := make([]*state.Member, len(ids))
	for i, id := range ids {
		on[i] = &state.Member{Machine: id}
	}
	text := fmt.Sprintf("Replicates the data (%s) to %s while the database stays available.", bytesize.Text(used), machines(on))
	if len(ids)+len(d.Members) >= place.Copies {
		text += " It then tolerates the failure of any one machine."
	}
	return text
}

func eviction(is *state.Wanted, used int64) string {
	soon := ""
	if is.Size != 0 && 10*used > 9*is.Memory() {
		soon = " The database is nearly full, so this will happen soon."
	}
	switch {
	case is.Eviction == "noeviction":
		return "When the database is full, writes are rejected." + soon
	case strings.HasPrefix(is.Eviction, "volatile-"):
		return "When the database is full, keys with an expiry are evicted. If there are none, writes are rejected." + soon
	}
	return "When the database is full, any key can be evicted. Use this only for data that you can recreate." + soon
}

// perMachine formats an amount of memory as in "1GB on each of machines 1 and 2".
func perMachine(d *state.Database, bytes int64) string {
	if len(d.Members) == 1 {
		return fmt.Sprintf("%s on %s", bytesize.Text(bytes), machines(d.Members))
	}
	return fmt.Sprintf("%s on each of %s", bytesize.Text(bytes), machines(inMemory(d)))
}

// inMemory returns the members that are not witnesses.
func inMemory(d *state.Database) []*state.Member {
	return slices.DeleteFunc(slices.Clone(d.Members), func(m *state.Member) bool { return m.Witness })
}

// machines formats the members' machines as in "machines 1, 2 and 3".
func machines(members []*state.Member) string {
	var ids []int
	for _, m := range members {
		ids = append(ids, m.Machine)
	}
	slices.Sort(ids)
	words := make([]string, len(ids))
	for i, id := range ids {
		words[i] = fmt.Sprint(id)
	}
	if len(words) < 2 {
		return "machine " + strings.Join(words, "")
	}
	return "machines " + strings.Join(words[:len(words)-1], ", ") + " and " + words[len(words)-1]
}
