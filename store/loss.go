package store

import "errors"

// A change capture is a stream of key changes for clients. If changes may be missing, it gets a
// reset entry, which tells its readers to rebuild what they have derived from it. A replica that is
// forced to continue without its peers may lack acknowledged writes. That is noted in its stable
// store before it starts, so that the readers of change captures get a reset.

const keyLoss = "quorate-lost-writes"

// NoteLoss records that a stopped replica may have lost acknowledged writes. Its files then decide
// who its members are, because the indexes of the lost entries will be used again.
func (f *Files) NoteLoss() error {
	return errors.Join(f.Stable.Set([]byte(keyLoss), []byte("yes")), f.Stable.Set([]byte(keyMembers), nil))
}

// NoteLoss is Files.NoteLoss for the replica in dir.
func NoteLoss(dir string) error { return changeStopped(dir, (*Files).NoteLoss) }

// LossNoted reports whether NoteLoss was called since the last ClearLoss.
func (r *Replica) LossNoted() bool {
	note, _ := r.opt.Files.Stable.Get([]byte(keyLoss)) // A missing key is an error.
	return len(note) > 0
}

// ClearLoss records that the shard has dealt with the loss.
func (r *Replica) ClearLoss() error { return r.opt.Files.Stable.Set([]byte(keyLoss), nil) }
