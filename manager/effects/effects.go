// Package effects previews the effects of a change to a database: which machines need memory, what
// moves, and what clients notice. Whether a change can be made is decided where it is made
// (packages requests and place), and the reason against it has the number that is missing. So
// nobody who asks with ?dry_run has to know how memory is counted.
package effects

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/bytesize"
	"github.com/quorate/quorate/manager/place"
	"github.com/quorate/quorate/manager/state"
)

// Effect is what comes of one field.
type Effect struct {
	Field string `json:"field"` // in the words of the API
	Text  string `json:"text"`  // sentences
	// Destructive is set if the change deletes data, locks clients out or lets anyone in.
	Destructive bool `json:"destructive,omitempty"`
}

// OfNew returns what a database takes that isn't there yet. It has its members.
func OfNew(d *state.Database) []Effect {
	on, beside := machines(inMemory(d)), ""
	if w := d.Witness(); w != nil {
		beside = fmt.Sprintf(" Machine %d is their witness, and has them on its disk.", w.Machine)
	}
	if d.Wanted.Size == 0 {
		return []Effect{{Field: "memory_size", Text: fmt.Sprintf("Its data are on %s, without a limit: they can take all that is there.", on) + beside}}
	}
	text := fmt.Sprintf("Room for %s of data on %s.", bytesize.Text(d.Wanted.Memory()), on)
	if need := bytesize.Text(place.Need(&d.Wanted)); len(d.Members) > 1 {
		text += fmt.Sprintf(" Each reserves %s, for buffers and snapshots, too.", need)
	} else {
		text += fmt.Sprintf(" It reserves %s, for buffers and snapshots, too.", need)
	}
	return []Effect{{Field: "memory_size", Text: text + beside}}
}

// Of returns what comes of a change. d has what was wanted, and used are the bytes of its data.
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
	unnoticed := " Clients notice nothing."
	if field := evictsAtOnce(was, is, used); field != "" {
		unnoticed = ""
		warn(true, field, fmt.Sprintf("Keys are deleted at once: the database has %s of data, and may keep %s.", bytesize.Text(used), bytesize.Text(is.Memory())))
	}
	add(was.Name != is.Name, "name", "Clients notice nothing: they connect by address and port.")
	more := place.Need(is) - place.Need(was)
	add(was.Size != is.Size && is.Size == 0, "memory_size", "It can take all memory that its machines have.")
	add(was.Size != is.Size && is.Size != 0 && more > 0, "memory_size", "%s reserved in addition.%s", each(d, more), unnoticed)
	add(was.Size != is.Size && is.Size != 0 && more < 0, "memory_size", "%s free for other databases then.%s", each(d, -more), unnoticed)
	add(was.Size != is.Size && is.Size != 0 && more == 0, "memory_size", "Room for %s of data.%s", bytesize.Text(is.Memory()), unnoticed)
	add(!was.Replicated && is.Replicated, "replication", "%s", copies(s, d, is, used, up))
	warn(was.Replicated && !is.Replicated, "replication", "Deletes the copies on other machines. The database stops when its machine does.")
	then := *d
	then.Wanted = *is
	if w := d.Witness(); w != nil && is.Replicated && !then.Witnessed() {
		field := map[bool]string{true: "shards_count", false: "witness"}[is.Witness]
		add(true, field, "The witness on machine %d becomes a third copy, and reserves %s.", w.Machine, bytesize.Text(place.Need(is)))
	}
	add(was.Replicated && !d.Witnessed() && then.Witnessed(), "witness", "One of three copies becomes a witness: it keeps the data on its disk, and its memory is free for others.")
	if was.Shards != is.Shards {
		text := "Moves keys while clients go on."
		if was.Shards == 1 {
			text += " Commands and scripts with keys of several shards take longer."
		}
		add(true, "shards_count", "%s", text)
	}
	add(was.Dense != is.Dense, "shards_placement", "%s", map[bool]string{true: "One machine executes all writes.", false: "All its machines execute writes."}[is.Dense])
	add(was.Zones != is.Zones && is.Zones, "rack_aware", "Copies move until each is in a zone of its own.")
	add(was.Zones != is.Zones && !is.Zones, "rack_aware", "Copies may be in one zone from now on. Those that there are stay.")
	add(was.Sync != is.Sync || !slices.Equal(was.Save, is.Save), "data_persistence", "%s", map[string]string{
		"always":   "A write is on disk before it is acknowledged: writes take longer, and none is lost.",
		"everysec": "Writes are faster. If the machines of most copies lose power together the last second is lost.",
		"no":       "Writes are faster. If the machines of most copies lose power together the last ones are lost, as many as the system hadn't written yet.",
	}[is.Sync])
	add(was.Eviction != is.Eviction, "eviction_policy", "%s", eviction(is, used))
	warn(was.TLS != is.TLS && is.TLS, "tls_mode", "New connections need TLS, and clients ca.pem. Those that are open go on.")
	warn(was.TLS != is.TLS && !is.TLS, "tls_mode", "Clients that use TLS can't connect any more.")
	warn(!slices.Equal(was.Certificates, is.Certificates), "enforce_client_authentication", "Clients without a certificate that is named here can't connect any more.")
	add(was.Region != is.Region, "region", "Other clusters can have copies of it, with its secret. Until then nothing is copied, and writes take a little longer.")
	warn(was.Region.Name != "" && was.TLS != is.TLS, "tls_mode", "Its regions don't reach each other until all have the same tls_mode.")
	add(was.Clients != is.Clients, "max_connections", "Holds for new connections. Those that are open stay.")
	warn(!was.Closed && is.Closed, "default_user", "Clients that connect without a user's name can't any more.")
	add(was.Closed && !is.Closed && len(is.Passwords) > 0, "default_user", "Clients can connect without a user's name.")
	warn(was.Closed && !is.Closed && len(is.Passwords) == 0, "default_user", "The database has no password, so anyone who reaches the port can use it.")
	warn(!slices.Equal(was.Passwords, is.Passwords) && len(is.Passwords) == 0, "authentication_redis_pass", "Everybody who reaches the port can use it.")
	warn(len(was.Passwords) == 0 && len(is.Passwords) > 0, "authentication_redis_pass", "All clients are disconnected, and get NOAUTH until they send the new password.")
	warn(!slices.Equal(was.Passwords, is.Passwords) && len(was.Passwords) > 0 && len(is.Passwords) > 0, "authentication_redis_pass", "New connections need the new password. Those that are open go on.")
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

// copies says where a database gets copies.
func copies(s *state.State, d *state.Database, is *state.Wanted, used int64, up func(int) bool) string {
	then := *d
	then.Wanted = *is
	ids, problem := place.Members(s, &then, up)
	if problem != nil || len(ids) == 0 {
		return "Its data get copies on other machines."
	}
	on := make([]*state.Member, len(ids))
	for i, id := range ids {
		on[i] = &state.Member{Machine: id}
	}
	text := fmt.Sprintf("Copies its data (%s) to %s, while clients go on.", bytesize.Text(used), machines(on))
	if len(ids)+len(d.Members) >= place.Copies {
		text += " Then any one of its machines may fail."
	}
	return text
}

func eviction(is *state.Wanted, used int64) string {
	soon := ""
	if is.Size != 0 && 10*used > 9*is.Memory() {
		soon = " Soon, as it is nearly full."
	}
	switch {
	case is.Eviction == "noeviction":
		return "When it is full writes are refused." + soon
	case strings.HasPrefix(is.Eviction, "volatile-"):
		return "When it is full keys go that would expire anyway. If there are none writes are refused." + soon
	}
	return "When it is full any key can go: only for data that can be made again." + soon
}

// each writes how much every machine of a database has.
func each(d *state.Database, bytes int64) string {
	if len(d.Members) == 1 {
		return fmt.Sprintf("%s on %s are", bytesize.Text(bytes), machines(d.Members))
	}
	return fmt.Sprintf("%s on each of %s are", bytesize.Text(bytes), machines(inMemory(d)))
}

// inMemory returns the members that are no witness.
func inMemory(d *state.Database) []*state.Member {
	return slices.DeleteFunc(slices.Clone(d.Members), func(m *state.Member) bool { return m.Witness })
}

// machines writes "machines 1, 2 and 3".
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
