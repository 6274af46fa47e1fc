package console

import (
	"testing"

	"github.com/redis/go-redis/v9"
)

// TestClusters makes a database that two clusters write (exercise E20), and has one of them leave and come back.
func TestClusters(t *testing.T) {
	all := start(t, 2)
	b := open(t)
	b.setUp(all[1:])
	b.setUp(all[:1])
	us := func(whose, secret string) {
		b.fill("Name of "+whose, "us", "Address of "+whose, all[1].address, "User of "+whose, user, "Password of "+whose, secret)
	}
	b.press("Create database", "Geo-Distributed (Active-Active) database")
	b.fill("Name", "both", "Memory limit", "100 MB", "Name of cluster 1", "eu", "User of cluster 1", user, "Password of cluster 1", password)
	us("cluster 2", "not the password")
	b.press("Add another cluster", "Remove last cluster", "Activate")
	b.says("At us: wrong user name or password")
	us("cluster 2", password)
	b.press("Activate")
	b.says("both is available in 2 clusters.")
	secret := b.text("dd code")
	counts := func(want int64) {
		t.Helper()
		var address string
		b.press("Overview")
		b.says("Shards and replicas")
		if err := b.eval(`quorate.text('dd code')[0]`, &address); err != nil {
			t.Fatal(err)
		}
		c := redis.NewClient(&redis.Options{Addr: address, Password: secret})
		defer c.Close()
		if n, err := c.Incr(t.Context(), "n").Result(); n != want {
			t.Fatalf("it counts %d, want %d: %v", n, want, err)
		}
		b.press("Regions")
	}
	b.press("Open the database")
	b.says("All regions accept writes.", "https://"+all[1].address+":9443")
	counts(1)

	b.press("Remove a cluster")
	b.fill("Cluster to remove", "ap")
	b.press("Remove cluster")
	b.says("No cluster of this database has that name.")
	b.fill("Cluster to remove", "us")
	b.press("Remove cluster")
	b.until("it has left", "quorate.value('Cluster to remove') === '' && !quorate.text('td').includes('us')")
	b.press("Add a cluster")
	us("the cluster", password)
	b.press("Add cluster")
	b.until("it is back", "quorate.value('Name of the cluster') === '' && quorate.text('td').filter(t => t === 'Active').length === 2")
	counts(2)
	b.press("Configuration")
	b.says("It is instance 1 of the Active-Active database", "Other clusters keep their instances", "also has these regions: us.")
	b.until("the assigned port is shown", `/Port[1-9]/.test(quorate.text('.facts').join())`)
	b.clean("create_cluster")
}
