package stringcmd

// Error replies. Their texts are those of Redis 7.0.15, or of the version that added the command.
const (
	errStringLimit     = "ERR string exceeds maximum allowed size (proto-max-bulk-len)"
	errDecrement       = "ERR decrement would overflow"
	errOffset          = "ERR offset is out of range"
	errNumKeysRange    = "ERR invalid numkeys value or out of range"
	errDigest          = "ERR must be exactly 16 hexadecimal characters"
	errENX             = "ERR ENX flag requires an expiration"
	errBounds          = "ERR LBOUND can't be greater than UBOUND"
	errInfiniteBy      = "ERR BYFLOAT increment cannot be Infinity"
	errInfiniteValue   = "ERR value cannot be Infinity"
	errAppliedOverflow = "ERR applied increment would overflow"
	errAppliedInfinite = "ERR applied increment would be Infinity"
	errLCSStrings      = "ERR The specified keys must contain string values"
	errLCSBoth         = "ERR If you want both the length and indexes, please just use IDX."
	errLCSMemory       = "ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len"
	errBit             = "ERR bit is not an integer or out of range"
	errBitOffset       = "ERR bit offset is not an integer or out of range"
	errBitArgument     = "ERR The bit argument must be 1 or 0."
	errBitopNot        = "ERR BITOP NOT must be called with a single source key."
	errBitfieldType    = "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is."
	errBitfieldOver    = "ERR Invalid OVERFLOW type specified"
	errBitfieldRO      = "ERR BITFIELD_RO only supports the GET subcommand"
)
