package transport

import (
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
)

func pubsubCommands() []*Command {
	const listen = command.PubSub | command.NoScript | command.Loading | command.Stale
	const publishing = command.PubSub | command.Loading | command.Stale | command.Fast | command.MayReplicate
	spec := func(name string, arity int, flags command.Flags, since, summary, complexity, syntax string) command.Spec {
		return command.Spec{Name: name, Arity: arity, Flags: flags, Group: "pubsub", Since: since,
			Summary: summary, Complexity: complexity, Syntax: syntax}
	}
	shard := func(s command.Spec, keys []command.KeySpec) command.Spec {
		s.Keys = keys
		return s
	}
	of := func(kind int, run func(*Session, int, [][]byte)) func(*Session, [][]byte) {
		return func(s *Session, args [][]byte) { run(s, kind, args) }
	}
	const perName, perPattern = "O(N) where N is the number of names.", "O(N+M) where N is the number of the session's patterns and M that of all."
	one, all := command.FirstArg(command.KeyNotKey), command.AllArgs(command.KeyNotKey)
	return []*Command{
		{Run: publish, Spec: spec("PUBLISH", 3, publishing, "2.0.0", "Sends a message to the subscribers of a channel.",
			"O(N+M) where N is the number of subscribers and M the number of all patterns.", "channel message").Differing(
			"In a cluster, a message above 16 MiB is refused. At most 64 MiB of messages can " +
				"be queued for each node. Further messages are dropped, and the node logs this.\n" +
				"In plain mode with several nodes, a message above 32 MiB is refused, or above 16 MiB with regions.\n" +
				"A message published on a replica also reaches the clients of the primary.\n" +
				"In a script, the reply is 0, because the number of receivers differs between " +
				"replicas.")},
		{Run: spublish, Spec: shard(spec("SPUBLISH", 3, publishing, "7.0.0", "Sends a message to the subscribers of a shard channel.",
			"O(N) where N is the number of subscribers.", "shardchannel message"), one)},
		{Run: of(channels, subscribe), Spec: spec("SUBSCRIBE", -2, listen, "2.0.0", "Subscribes to channels.",
			perName, "channel [channel ...]")},
		{Run: of(patterns, subscribe), Spec: spec("PSUBSCRIBE", -2, listen, "2.0.0", "Subscribes to all channels that match patterns.",
			perName, "pattern [pattern ...]")},
		{Run: of(shardChannels, subscribe), Spec: shard(spec("SSUBSCRIBE", -2, listen, "7.0.0", "Subscribes to shard channels.",
			perName, "shardchannel [shardchannel ...]"), all).Differing("In cluster mode, shard channels are available on the primary of their slot, and on " +
			"the replicas that were assigned to it with `CLUSTER REPLICATE`. Existing subscriptions " +
			"survive a change of primary, as long as their node has a replica of the shard.")},
		{Run: of(channels, unsubscribe), Spec: spec("UNSUBSCRIBE", -1, listen, "2.0.0", "Unsubscribes from channels.",
			perName, "[channel [channel ...]]")},
		{Run: of(patterns, unsubscribe), Spec: spec("PUNSUBSCRIBE", -1, listen, "2.0.0", "Unsubscribes from patterns.",
			perPattern, "[pattern [pattern ...]]")},
		{Run: of(shardChannels, unsubscribe), Spec: shard(spec("SUNSUBSCRIBE", -1, listen, "7.0.0", "Unsubscribes from shard channels.",
			perName, "[shardchannel [shardchannel ...]]"), all)},
		pubsubContainer(),
	}
}

func pubsubContainer() *Command {
	sub := func(name string, arity int, since, summary, complexity, syntax string, run func(*Session, [][]byte)) *Command {
		return &Command{Run: run, Spec: command.Spec{Name: name, Arity: arity, Flags: command.PubSub | command.Loading | command.Stale,
			Group: "pubsub", Since: since, Summary: summary, Complexity: complexity, Syntax: syntax}}
	}
	names := func(kind int) func(*Session, [][]byte) {
		return func(s *Session, args [][]byte) { pubsubNames(s, kind, args) }
	}
	counts := func(kind int) func(*Session, [][]byte) {
		return func(s *Session, args [][]byte) { pubsubCounts(s, kind, args[2:]) }
	}
	const perName = "O(N) where N is the number of names."
	help := sub("HELP", 2, "6.2.0", "Explains the subcommands.", "O(1)", "", func(s *Session, _ [][]byte) { s.Help("PUBSUB", pubsubHelp) })
	help.Flags = command.Loading | command.Stale
	return &Command{
		Spec: command.Spec{Name: "PUBSUB", Arity: -2, Group: "pubsub", Since: "2.8.0",
			Summary: "Inspects channels and subscriptions.",
			Differs: "Lists of channel names are sorted. The same applies to the replies of " +
				"`UNSUBSCRIBE`.", Complexity: "Depends on subcommand."},
		Sub: []*Command{
			sub("CHANNELS", -2, "2.8.0", "Lists the channels that have subscribers.", perName, "[pattern]", names(channels)),
			sub("NUMPAT", 2, "2.8.0", "Counts the patterns that have subscribers.", "O(1)", "",
				func(s *Session, args [][]byte) {
					s.Int(int64(len(s.others.names(pubsubWords[patterns], args, s.srv.hub.active(patterns, nil)))))
				}),
			sub("NUMSUB", -2, "2.8.0", "Counts the subscribers of channels.", perName, "[channel [channel ...]]", counts(channels)),
			sub("SHARDCHANNELS", -2, "7.0.0", "Lists the shard channels that have subscribers.", perName, "[pattern]", names(shardChannels)),
			sub("SHARDNUMSUB", -2, "7.0.0", "Counts the subscribers of shard channels.", perName,
				"[shardchannel [shardchannel ...]]", counts(shardChannels)),
			help,
		},
	}
}

var pubsubHelp = []string{
	"CHANNELS [<pattern>]",
	"    List the channels that have subscribers, or those that match a pattern.",
	"NUMPAT",
	"    Count the patterns that have subscribers.",
	"NUMSUB [<channel> ...]",
	"    Count the subscribers of each channel. Clients that",
	"    subscribe to a matching pattern are not counted.",
	"SHARDCHANNELS [<pattern>]",
	"    List the shard channels that have subscribers, or those that match a pattern.",
	"SHARDNUMSUB [<shardchannel> ...]",
	"    Count the subscribers of each shard channel.",
}

// errSubscribed is the reply to a command that a RESP2 session with
// subscriptions may not send.
func errSubscribed(spec *command.Spec) string {
	return "ERR Can't execute '" + spec.FullName() +
		"': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
}

// allowedSubscribed reports whether a RESP2 session may send the command while
// it has subscriptions.
func allowedSubscribed(spec *command.Spec) bool {
	if spec.Parent() != nil {
		return false
	}
	switch spec.Name {
	case "SUBSCRIBE", "PSUBSCRIBE", "SSUBSCRIBE", "UNSUBSCRIBE", "PUNSUBSCRIBE", "SUNSUBSCRIBE", "PING", "QUIT", "RESET":
		return true
	}
	return false
}

// publish implements PUBLISH channel message. As in Redis Cluster the reply
// counts the receivers at this node only, unless several are one server.
func publish(s *Session, args [][]byte) {
	n, err := s.publishMessage(args)
	if err != nil {
		s.Error("ERR " + err.Error())
		return
	}
	s.srv.feedMessage(s.db, args)
	s.drainOwn()
	s.Int(n)
}

// spublish implements SPUBLISH shardchannel message. The subscribers of a shard
// channel are where its slot is served, and at that master's replicas. As in Redis
// the reply counts those at this node.
func spublish(s *Session, args [][]byte) {
	if !s.hasSlot(args[1:2]) {
		return
	}
	n, err := s.publishShardMessage(args)
	if err != nil {
		s.Error("ERR " + err.Error())
		return
	}
	s.drainOwn()
	s.Int(n)
}

// drainOwn puts messages that came so far before the reply of the running
// command, unless that would tear the reply of EXEC apart: then they follow it.
func (s *Session) drainOwn() {
	if !s.tx.executing {
		s.out.placeMessages()
	}
}

// hasSlot reports whether clients of this node can hear the one slot of shard
// channels. If not, it has replied why.
func (s *Session) hasSlot(names [][]byte) bool {
	problem := s.srv.slotProblem(names)
	if problem != "" {
		s.Error(problem)
	}
	return problem == ""
}

// slotProblem returns the error reply for shard channels that this node does not serve, or "".
func (s *Server) slotProblem(names [][]byte) string {
	router := s.opts.Router
	if !router.Cluster() || len(names) == 0 {
		return ""
	}
	slot := hashslot.Of(names[0])
	for _, n := range names[1:] {
		if hashslot.Of(n) != slot {
			return errCrossSlot
		}
	}
	if down := s.opts.ClusterDown; down != nil {
		if problem := down(int(slot), ShardMessages); problem != "" {
			return problem
		}
	}
	if hears := s.opts.Hears; hears != nil && hears(int(slot)) {
		return ""
	}
	if g, redirect := router.Route(int(slot)); g == nil {
		return redirect
	}
	return ""
}

// subscribe implements SUBSCRIBE, PSUBSCRIBE and SSUBSCRIBE name [name ...].
func subscribe(s *Session, kind int, args [][]byte) {
	if kind == shardChannels {
		if s.tx.executing { // the others may be part of a transaction, as they always might
			s.Error("ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client")
			return
		}
		if !s.hasSlot(args[1:]) {
			return
		}
	}
	if !s.subs.memory.fits(namesCost(args[1:]...)) {
		s.Error(errClientState)
		return
	}
	s.srv.listenToOthers()
	for _, a := range args[1:] {
		name := string(a)
		s.subs.add(kind, name)
		s.pushReply(func(w *resp.Writer) { writeSubscription(w, subscribed[kind], name, s.subs.shown(kind)) })
	}
}

// unsubscribe implements UNSUBSCRIBE, PUNSUBSCRIBE and SUNSUBSCRIBE [name ...].
func unsubscribe(s *Session, kind int, args [][]byte) {
	if kind == shardChannels && !s.hasSlot(args[1:]) {
		return
	}
	var names []string
	for _, a := range args[1:] {
		names = append(names, string(a))
	}
	if len(args) == 1 {
		if names = s.subs.list(kind); len(names) == 0 {
			s.pushReply(func(w *resp.Writer) {
				w.Push(3)
				w.BulkString(unsubscribed[kind])
				w.Null()
				w.Int(s.subs.shown(kind))
			})
			return
		}
	}
	for _, name := range names {
		s.subs.remove(kind, name)
		s.drainOwn() // nothing comes from a channel after the message about its end
		s.pushReply(func(w *resp.Writer) { writeSubscription(w, unsubscribed[kind], name, s.subs.shown(kind)) })
	}
}

// pubsubNames implements PUBSUB CHANNELS and SHARDCHANNELS [pattern].
func pubsubNames(s *Session, kind int, args [][]byte) {
	var pattern []byte
	switch len(args) {
	case 2:
	case 3:
		pattern = args[2]
	default:
		s.Error("ERR unknown subcommand or wrong number of arguments for '" + cString(args[1], 128) + "'. Try PUBSUB HELP.")
		return
	}
	found := s.srv.hub.active(kind, pattern)
	found = s.others.names(pubsubWords[kind], args, found)
	s.Array(len(found))
	for _, name := range found {
		s.BulkString(name)
	}
}

// pubsubCounts implements PUBSUB NUMSUB and SHARDNUMSUB [name ...].
func pubsubCounts(s *Session, kind int, names [][]byte) {
	word := "PUBSUB NUMSUB"
	if kind == shardChannels {
		word = "PUBSUB SHARDNUMSUB"
	}
	more := s.others.counts(word, append([][]byte{nil, nil}, names...), len(names))
	s.Array(2 * len(names))
	for i, n := range names {
		s.Bulk(n)
		s.Int(s.srv.hub.subscribers(kind, n) + more[i])
	}
}
