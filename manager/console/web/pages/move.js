// Which copy leads, and on which machines copies are.

import {ask} from '../api.js'
import {databaseBy, machineBy, machines, refresh} from '../data.js'
import {field, form, h, select} from '../dom.js'

/** move is for a database with copies, or room elsewhere. */
export function move(db) {
	if (machines.length < 2) return null
	const on = [...db.copies.keys()].filter(uid => uid !== db.witness_node).sort((a, b) => a - b), free = machines.filter(m => !on.includes(m.uid)), name = uid => machineBy(uid)?.name ?? 'machine ' + uid
	const choices = [db.replication && ['over', 'another copy leads'], ...on.filter(uid => db.copies.get(uid) !== 'leads').map(uid => ['lead ' + uid, `the copy on ${name(uid)} leads`]),
		...on.flatMap(from => free.map(to => [`move ${from} ${to.uid}`, `the copy on ${name(from)} moves to ${to.name}`]))].filter(Boolean)
	if (!choices.length) return null
	const what = select(choices), label = () => what.value.startsWith('move') ? 'Move the copy' : 'Hand over'
	const el = form([field('From now on', what, 'Clients go on, or connect again. The log says how far it is.')], label(), async () => {
		const [kind, one, to] = what.value.split(' '), parts = databaseBy(db.uid).parts, leading = parts.filter(s => s.role === 'master').map(s => s.uid)
		if (kind === 'over') await ask('POST', '/v1/shards/actions/failover', {shard_uids: leading})
		else if (kind === 'lead') await ask('POST', '/v1/shards/actions/migrate', {shard_uids: leading, target_node_uid: +one})
		else await ask('POST', '/v1/shards/actions/migrate', {shard_uids: parts.filter(s => s.node_uid === one).map(s => s.uid), target_node_uid: +to, preserve_roles: true})
		await refresh()
	})
	what.addEventListener('input', () => { el.querySelector('button').textContent = label() })
	return h('section', h('h2', 'Move it'), el)
}
