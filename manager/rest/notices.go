package rest

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/internal/bytesize"
	"github.com/quorate/quorate/manager/effects"
	"github.com/quorate/quorate/manager/state"
)

// Some database changes have side effects that users may not expect. A memory limit that would
// block writes is rejected, with advice. Other side effects are reported in the response's notices.

// notices returns the warnings for creating or changing a database. was is nil for a new database,
// and used is the size of its data in bytes.
func notices(was, is *state.Wanted, used int64) []string {
	all := []string{}
	if was == nil {
		was = &state.Wanted{Size: 1, Closed: true}
	}
	if is.Size == 0 && was.Size != 0 {
		all = append(all, "The database has no memory limit and can use all the memory of its machines. Set one with memory_size.")
	}
	if len(is.Hashing) > 0 && !slices.Equal(was.Hashing, is.Hashing) {
		all = append(all, effects.CustomHashing)
	}
	if open(is) && !open(was) && len(is.Certificates) == 0 {
		all = append(all, "The database has no password, so anyone who can reach its port can use it.")
	}
	if is.TLS && !was.TLS && was.Name != "" {
		all = append(all, "Connected clients continue without TLS until they reconnect.")
	}
	if is.Size != 0 && used > is.Memory() {
		all = append(all, fmt.Sprintf("The database holds %s of data and will evict keys until it is below %s.", bytesize.Text(used), bytesize.Text(is.Memory())))
	}
	return all
}

// nameNotices warns of a new name that is easily confused with an ID or with another database.
func nameNotices(s *state.State, was, is string) (all []string) {
	if was == is {
		return nil
	}
	if strings.Trim(is, "0123456789") == "" {
		all = append(all, fmt.Sprintf("The name %s looks like a database ID. Commands refuse it if another database has that ID, so a name with a letter is safer.", is))
	}
	for _, id := range s.DatabaseIDs() {
		if other := s.Databases[id].Wanted.Name; other != was && strings.EqualFold(other, is) {
			all = append(all, fmt.Sprintf("The name %s differs only in case from the database %s. They are separate databases.", is, other))
		}
	}
	return all
}

// shrinks reports whether a change lowers a database's memory limit.
func shrinks(was, is *state.Wanted) bool {
	return is.Size != 0 && (was.Size == 0 || is.Memory() < was.Memory())
}

// fits rejects lowering the memory limit below the size of the data, unless an allkeys eviction
// policy lets the database keep accepting writes.
func fits(was, is *state.Wanted, used int64) error {
	if !shrinks(was, is) || used <= is.Memory() || strings.HasPrefix(is.Eviction, "allkeys-") {
		return nil
	}
	half := ""
	if is.Replicated && !was.Replicated {
		half = " (half of memory_size, because it is replicated)"
	}
	return state.Invalid("missing_memory_size", "memory_size: the database holds %s of data, more than the new limit of %s%s, so it would reject writes. Raise the limit, delete keys, or set eviction_policy to allkeys-lru",
		bytesize.Text(used), bytesize.Text(is.Memory()), half)
}

// used returns how many bytes of data a database has.
func (a *api) used(r *request, id int) (bytes int64) {
	for _, one := range a.m.SurveyNow(r.Context()).Shards {
		if one.Database == id && one.Leads {
			bytes += one.Bytes
		}
	}
	return bytes
}
