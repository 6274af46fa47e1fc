package trust

import (
	"crypto/sha256"
	"encoding/hex"
	"time"

	"github.com/quorate/quorate/manager/state"
)

// An authority is replaced in steps, so that at no time somebody shows a certificate that another one doesn't trust:
//
//  1. There is a new one, which everybody trusts beside the old one. It signs nothing yet. Clients get the new ca.pem.
//  2. When all machines trust it, and somebody wants it or the old one ends soon, it signs: each machine makes itself a new certificate.
//  3. When all machines have one of it, the old one isn't trusted any more.
//
// A machine that is away holds the next step up, as it couldn't talk to the others afterwards: it has to come back, or to be removed. Only the end of
// the old authority doesn't wait.

// Times before the end of an authority.
const (
	introduceBefore = 3 * 365 * 24 * time.Hour
	signBefore      = 2 * 365 * 24 * time.Hour // certificates of machines must not outlive it
	forceBefore     = machineLasts / 2
)

// Step is what happens next to a cluster's authority.
type Step int

// The steps, of which most of the time there is none.
const (
	Stay Step = iota
	Introduce
	Sign
	Forget
	Extend // the CA has expired without a successor: see AsOf
)

// Next returns the step that can be taken now. trusted says whether all machines trust those that they are to trust, and shown whether all have
// certificates of the authority that signs.
func Next(c *state.Cluster, trusted, shown bool, now time.Time) Step {
	left := state.Ends(c.Authority.Certificate).Sub(now)
	switch {
	case c.FormerAuthority != "" && shown:
		return Forget
	case c.FormerAuthority != "" && state.Ends(c.FormerAuthority).Before(now): // it is good for nothing any more
		return Forget
	case c.FormerAuthority != "":
		return Stay
	case c.NextAuthority == nil && expired(c.Authority, now):
		return Extend
	case c.NextAuthority == nil && left < introduceBefore:
		return Introduce
	case c.NextAuthority == nil:
		return Stay
	case trusted && (c.NextSigns || left < signBefore), left < forceBefore:
		return Sign
	}
	return Stay
}

// Trusted returns the certificates of the authorities that machines and clients are to trust, in PEM.
func Trusted(c *state.Cluster) string {
	text := c.Authority.Certificate + c.FormerAuthority
	if c.NextAuthority != nil {
		text += c.NextAuthority.Certificate
	}
	return text
}

// Digest is a short name of certificates, for comparing.
func Digest(certificates string) string {
	sum := sha256.Sum256([]byte(certificates))
	return hex.EncodeToString(sum[:8])
}
