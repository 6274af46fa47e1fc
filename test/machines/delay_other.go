//go:build !linux

package machines

import "time"

// Inside fails, because only Linux has network namespaces.
func (*Network) Inside(int, func() error) error { return errNotAllowed }

func (*Network) startRelay(time.Duration) (func() error, error) { return nil, errNotAllowed }
