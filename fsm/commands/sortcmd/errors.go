package sortcmd

// Error replies. Their texts are those of Redis 7.0.15, or of the version that added the command.
const (
	errSortBy      = "ERR BY option of SORT denied in Cluster mode."
	errSortGet     = "ERR GET option of SORT denied in Cluster mode."
	errSortRemote  = "ERR SORT needs keys by BY or GET that another shard has"
	errSortByUser  = "ERR BY option of SORT denied due to insufficient ACL permissions."
	errSortGetUser = "ERR GET option of SORT denied due to insufficient ACL permissions."
	errSortDouble  = "ERR One or more scores can't be converted into double"
)
