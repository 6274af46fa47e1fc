package hashcmd

// Error replies. Their texts are those of Redis 7.0.15, or of the version that added the command.
const (
	errNumFields      = "ERR numfields should be greater than 0 and match the provided number of fields"
	errHashNotInteger = "ERR hash value is not an integer"
	errHashNotFloat   = "ERR hash value is not a float"
	errInfinite       = "ERR value is NaN or Infinity"
)
