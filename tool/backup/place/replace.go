package place

import "fmt"

// replacement replaces a file on a server that does not rename onto an existing one. That cannot be
// atomic, so the old file is kept under another name until the new one is in place. If the process
// is killed in between, or the server stays unreachable, the old file keeps that name.
type replacement struct {
	old string // The other name, or "" if run has not been called.
}

// run renames temp to file. If the server refuses that, it moves the old file back.
func (r *replacement) run(rename func(from, to string) error, temp, file string) error {
	r.old = temp + ".old"
	moved := rename(file, r.old) == nil // There may be none, or an earlier attempt has moved it.
	err := rename(temp, file)
	if err != nil && rename(r.old, file) != nil && moved {
		return fmt.Errorf("%w (the previous file was kept as %s)", err, r.old)
	}
	return err
}

// restoreOld moves the old file back when an upload is aborted, because run may have been
// interrupted. rename must return nil if its source does not exist.
func (r *replacement) restoreOld(rename func(from string) error) error {
	if r.old == "" {
		return nil
	}
	if err := rename(r.old); err != nil {
		return fmt.Errorf("%w (the previous file may have been kept as %s)", err, r.old)
	}
	return nil
}

// discardOld deletes the old file. The new one must be in place.
func (r *replacement) discardOld(remove func(path string) error) {
	if r.old != "" {
		_ = remove(r.old) // A leftover is ignored like any partial upload.
	}
}
