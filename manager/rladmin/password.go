package rladmin

import (
	"errors"

	"github.com/quorate/quorate/manager/remote"
)

// resetPassword implements "cluster reset_password". It prompts twice, because a typo would lock
// the user out of remote access.
func resetPassword(c *call) error {
	password, err := c.secret(c, "New password: ")
	if err != nil {
		return err
	}
	again, err := c.secret(c, "New password again: ")
	if err != nil {
		return err
	}
	if password != again {
		return errors.New("the passwords do not match: the password was not changed")
	}
	if err := c.Client.SetPassword(c, c.words[0], "", password); err != nil {
		return err
	}
	c.say("Changed the password of %s\n", remote.Clean(c.words[0]))
	return nil
}
