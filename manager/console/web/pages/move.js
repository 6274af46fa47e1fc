// Which copy leads, and on which machines copies are.

import {ask} from '../api.js'
import {databaseBy, machineName, machines, refresh} from '../data.js'
import {field, form, h, select} from '../dom.js'

/** move is for a database with copies, or room elsewhere. */
export function move(db) {
	if (machines.length < 2) return null
	const on = [...db.copies.keys()].filter(uid => uid !== db.witness_node).sort((a, b) => a - b), free = machines.filter(m => m.up && !on.includes(m.uid))
	const balanced = db.oss_cluster || db.shards_count > 1, hasSource = on.some(uid => db.copies.get(uid) !== 'gone')
	const head = [h('h2', 'Failover and migration'), db.replication && balanced && h('p.help', 'The primaries of a sharded database are balanced automatically, so there is no manual failover.')]
	const choices = [db.replication && !balanced && ['over', 'Fail over to another replica'], ...on.filter(uid => !balanced && db.copies.get(uid) === 'copy').map(uid => ['lead ' + uid, `Fail over to ${machineName(uid)}`]),
		...on.flatMap(from => free.map(to => [`move ${from} ${to.uid}`, `Migrate from ${machineName(from)} to ${to.name}`]))].filter(Boolean)
	if (!choices.length || !hasSource) return head[1] ? h('section', head) : null
	const what = select(choices), label = () => what.value.startsWith('move') ? 'Migrate' : 'Fail over'
	const el = form([field('Action', what, 'Some clients may need to reconnect. The log shows the progress.')], label(), async () => {
		const [kind, one, to] = what.value.split(' '), parts = databaseBy(db.uid).parts, leading = parts.filter(s => s.role === 'master').map(s => s.uid)
		if (kind === 'over') await ask('POST', '/v1/shards/actions/failover', {shard_uids: leading})
		else if (kind === 'lead') await ask('POST', '/v1/shards/actions/migrate', {shard_uids: leading, target_node_uid: +one})
		else await ask('POST', '/v1/shards/actions/migrate', {shard_uids: parts.filter(s => s.node_uid === one).map(s => s.uid), target_node_uid: +to, preserve_roles: true})
		await refresh()
	})
	what.addEventListener('input', () => { el.querySelector('button').textContent = label() })
	return h('section', head, el)
}
