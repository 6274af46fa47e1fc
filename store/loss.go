package store

// A change capture is a stream of key changes for clients. If changes may be missing, it gets a
// reset entry, which tells its readers to rebuild what they have derived from it. A replica that is
// forced to continue without its peers may lack acknowledged writes. That is noted in its stable
// store before it starts, so that the readers of change captures get a reset.

const keyLoss = "quorate-lost-writes"

// NoteLoss records that a stopped replica may have lost acknowledged writes.
func (f *Files) NoteLoss() error { return f.Stable.Set([]byte(keyLoss), []byte("yes")) }

// NoteLoss is Files.NoteLoss for the replica in dir.
func NoteLoss(dir string) error { return setStable(dir, keyLoss, "yes") }

// LossNoted reports whether NoteLoss was called since the last ClearLoss.
func (r *Replica) LossNoted() bool {
	note, _ := r.opt.Files.Stable.Get([]byte(keyLoss)) // A missing key is an error.
	return len(note) > 0
}

// ClearLoss records that the shard has dealt with the loss.
func (r *Replica) ClearLoss() error { return r.opt.Files.Stable.Set([]byte(keyLoss), nil) }
