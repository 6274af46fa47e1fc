package tool

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strconv"

	"github.com/quorate/quorate/manager/remote"
)

// managerAdopt turns a running server into a managed database. --user and --askpass are the
// administrator's, so the server's credentials use the option names of "database create".
func managerAdopt(c *call) action {
	f, a := newManagerFlags(c), remote.Adoption{}
	f.addWaitFlag()
	f.StringVar(&a.Name, "name", "", "The `name` of the new database")
	f.StringVar(&a.User, "client-user", "", "Connect to the server as this `user`, who needs all permissions. The default is the user \"default\"")
	protected := f.Bool("client-password", false, "Prompt for the password of that user")
	f.BoolFunc("replication", "Replicate the database to other machines. This is the default if the server has several nodes", func(v string) error {
		yes, err := strconv.ParseBool(v)
		a.Replication = &yes
		return err
	})
	readInto(f.call, "tls-cert-file", "Read the server's TLS certificate, which clients will continue to see, from `FILE`", func(text string) { a.Certificate = text })
	readInto(f.call, "tls-key-file", "Read the certificate's unencrypted private key from `FILE`", func(text string) { a.Key = text })
	readInto(f.call, "tls-ca-cert-file", "Read the CAs that issued the certificates of the server, its nodes and its clients from `FILE`", func(text string) { a.Authorities = text })
	f.BoolVar(&a.NewCertificate, "new-certificate", false, "After the adoption, present certificates issued by the cluster's CA (ca.pem in a manager's directory)")
	return func(ctx context.Context, words []string, _, progress io.Writer) error {
		if a.Address = words[0]; a.Name == "" {
			return misused(f.call, "--name is missing")
		}
		var err error
		if *protected {
			if f.ask {
				return misused(f.call, "--client-password cannot be combined with --askpass: put your own password in QUORATE_MANAGER_PASSWORD")
			}
			if a.Password, err = readPassword(ctx, progress, cmp.Or(a.User, "default")+" at "+a.Address, false); err != nil {
				return f.failed(fmt.Errorf("read the password: %w", err))
			}
		}
		c, err := f.client(ctx, false)
		if err != nil {
			return f.failed(err)
		}
		d, err := c.Adopt(ctx, a, f.wait, f.tell)
		if err != nil {
			return f.failed(err)
		}
		if f.wait {
			if err := f.warnOfAccounts(ctx, c, d); err != nil {
				return f.failed(err)
			}
		}
		return f.failed(f.answer(ctx, c, fmt.Sprintf("/v1/bdbs/%d", d.ID), d.Describe()))
	}
}
