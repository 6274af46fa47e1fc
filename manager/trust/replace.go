package trust

import (
	"crypto/sha256"
	"encoding/hex"
	"time"

	"github.com/quorate/quorate/manager/state"
)

// The CA is rotated in steps, so that no machine presents a certificate that another does not
// trust:
//
//  1. Introduce: a new CA is trusted alongside the old one, but signs nothing. Clients get the new
//     ca.pem.
//  2. Sign: once all machines trust the new CA, and a user requests it or the old CA expires soon,
//     each machine issues itself a certificate from the new CA.
//  3. Forget: once all machines have such a certificate, the old CA is no longer trusted.
//
// An unreachable machine blocks the next step until it returns or is removed, because it could not
// connect to the others afterwards. Only the old CA's expiry overrides this: step 2 is forced when
// less than forceBefore is left, and step 3 when the old CA has expired.

// Thresholds for the CA's remaining lifetime.
const (
	introduceBefore = 3 * 365 * 24 * time.Hour
	signBefore      = 2 * 365 * 24 * time.Hour // certificates of machines must not outlive it
	forceBefore     = machineLifetime / 2
)

// Step is a step of a CA rotation.
type Step int

// The steps. Stay means that there is nothing to do.
const (
	Stay Step = iota
	Introduce
	Sign
	Forget
	Extend // the CA has expired without a successor: see AsOf
)

// Next returns the step that is due. trusted tells whether all machines trust the CAs in
// Trusted(c), and shown whether all have a certificate from the signing CA.
func Next(c *state.Cluster, trusted, shown bool, now time.Time) Step {
	left := state.Ends(c.Authority.Certificate).Sub(now)
	switch {
	case c.FormerAuthority != "" && shown:
		return Forget
	case c.FormerAuthority != "" && state.Ends(c.FormerAuthority).Before(now): // it has expired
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

// Trusted returns the CA certificates that machines and clients should trust, in PEM.
func Trusted(c *state.Cluster) string {
	text := c.Authority.Certificate + c.FormerAuthority
	if c.NextAuthority != nil {
		text += c.NextAuthority.Certificate
	}
	return text
}

// Digest returns a short fingerprint of a text, such as a certificate bundle.
func Digest(certificates string) string {
	sum := sha256.Sum256([]byte(certificates))
	return hex.EncodeToString(sum[:8])
}
