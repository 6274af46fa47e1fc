// Manual failover and migration. The choices follow the cluster, and each request states its intent,
// so that the manager rejects an outdated choice instead of doing something else.

import {ask} from '../api.js'
import {databaseBy, listen, machineName, machines, refresh} from '../data.js'
import {field, form, h, replace} from '../dom.js'

const isBalanced = db => db.oss_cluster || db.shards_count > 1

function choicesOf(db) {
	const on = [...db.copies.keys()].filter(uid => uid !== db.witness_node).sort((a, b) => a - b), free = machines.filter(m => m.up && !on.includes(m.uid))
	if (!db.parts.some(s => s.role === 'master' && s.status === 'active')) return []
	const replicas = isBalanced(db) ? [] : on.filter(uid => db.copies.get(uid) === 'copy')
	return [replicas.length > 0 && ['over', 'Fail over to another replica'], ...replicas.map(uid => ['lead ' + uid, `Fail over to ${machineName(uid)}`]),
		...on.flatMap(from => free.map(to => [`move ${from} ${to.uid}`, `Migrate from ${machineName(from)} to ${to.name}`]))].filter(Boolean)
}

function start(db, choice) {
	const [kind, machine = 0, to] = choice.split(' '), shards = test => db.parts.filter(test).map(s => s.uid)
	return kind === 'move'
		? ask('POST', '/v1/shards/actions/migrate', {shard_uids: shards(s => s.node_uid === machine), target_node_uid: +to, preserve_roles: true, require_move: true})
		: ask('POST', '/v1/shards/actions/failover', {shard_uids: shards(s => s.role === 'master'), target_node_uid: +machine})
}

/** move returns the section of a database's overview. It is hidden while it has nothing to offer. */
export function move({uid}) {
	const what = h('select', {required: true, oninput: () => choose(what.value)}), status = h('p.help', {role: 'status'})
	const balanced = h('p.help', 'The primaries of a sharded database are balanced automatically, so there is no manual failover.')
	const el = form([field('Action', what, 'Some clients may need to reconnect. The log shows the progress.')], 'Start', async () => {
		const {value, text} = what.selectedOptions[0]
		await start(databaseBy(uid), value)
		choose('', `Requested: ${text}.`)
		await refresh()
	})
	const section = h('section', h('h2', 'Failover and migration'), balanced, el, status)
	let drawn

	function choose(value, message = '') {
		what.value = value
		status.textContent = message
		el.querySelector('button').textContent = !value ? 'Start' : value.startsWith('move') ? 'Migrate' : 'Fail over'
	}

	function draw() {
		const db = databaseBy(uid), choices = db ? choicesOf(db) : [], {value = '', text} = what.selectedOptions[0] ?? {}
		if (drawn !== choices.join()) {
			drawn = choices.join()
			replace(what, [['', 'Select an action'], ...choices].map(([value, text]) => h('option', {value}, text)))
			what.value = value
			if (what.value !== value) choose('', `“${text}” is no longer possible, because the replicas have changed.`)
		}
		balanced.hidden = !(db?.replication && isBalanced(db) && machines.length > 1)
		el.hidden = !choices.length
		section.hidden = el.hidden && balanced.hidden && !status.textContent
	}

	draw()
	listen(section, draw)
	return section
}
