// Active-Active databases (/v1/crdbs): one is made in several clusters at once, and clusters come and go. Each change is a task, which the page follows.

import {ask, get} from '../api.js'
import {cluster, databases, listen, machines, may, refresh} from '../data.js'
import {copyable, field, form, h, named, renew, replace, sentence, table} from '../dom.js'
import {password as draw, size} from '../format.js'

const input = props => h('input', {required: true, spellcheck: 'false', autocomplete: 'off', ...props})
const tick = (box, text, help) => h('label.tick', box, h('span', h('b', text), h('span.help', help)))

// participant asks for a cluster, and for one of its users.
function participant(whose, known = {}) {
	const name = input({value: known.name, placeholder: 'us.example.com'}), address = input({value: known.address, placeholder: '10.78.0.1:9443'}), user = input(), password = input({type: 'password'})
	return {
		rows: h('div', field(`Name of ${whose}`, name, 'Its region gets this name.'), field(`Address of ${whose}`, address, 'The address at which the other clusters reach its API.'),
			field(`User of ${whose}`, user, 'Needs at least the role DB Member.'), field(`Password of ${whose}`, password, 'It is stored only until the task ends.')),
		instance: () => ({cluster: {name: name.value.trim(), url: address.value.trim().replace(/^(?!\w+:\/\/)/, 'https://'), credentials: {username: user.value.trim(), password: password.value}}}),
	}
}

/** everywhere is the page that makes one. */
export function everywhere() {
	const name = input({maxlength: 63}), memory = input({value: '1 GB'}), replication = h('input', {type: 'checkbox', checked: machines.length > 2}), list = h('div.stack'), all = []
	const page = h('div.steps'), below = h('div.stack'), progress = h('p', {role: 'status'})
	const add = known => {
		const number = all.length + 1, one = participant('cluster ' + number, known)
		all.push(one)
		list.append(h('div.stack', h('h3', known ? 'Cluster 1: this one' : 'Cluster ' + number), one.rows))
		fewer.hidden = number < 3
	}
	const fewer = h('button', {type: 'button', onclick: () => {
		all.pop()
		list.lastChild.remove()
		fewer.hidden = all.length < 3
	}}, 'Remove last cluster')
	add({name: cluster.name, address: machines.find(m => m.up)?.api})
	add()
	return replace(page, h('h1', 'Create an Active-Active database'), h('p.quiet', 'Each participating cluster accepts writes, even while it cannot reach the others. Keys for locks, unique names, stock and queues therefore need a primary region.'),
		form([field('Name', name), field('Memory limit', memory, 'In each cluster.'), tick(replication, 'Replication', 'Keeps the data on three machines in each cluster.'), h('h2.intro', 'Participating clusters'), list], 'Activate', async () => {
			const secret = draw()
			const task = await ask('POST', '/v1/crdbs', {name: name.value.trim(), instances: all.map(one => one.instance()),
				default_db_config: {memory_size: size(memory.value), replication: replication.checked, authentication_redis_pass: secret}})
			// Clients need the password whatever becomes of this page, so it is shown before the task ends.
			const told = h('dl.ready', h('dt', 'Password'), h('dd', copyable(secret), h('p.help', 'For clients, in all clusters. It is shown only once.')))
			replace(below, progress, told)
			await ended(task, progress).finally(() => replace(below))
			await refresh().catch(() => {})
			const db = databases.find(db => db.crdt_guid === task.crdb_guid)
			replace(page, h('h1', named(name.value.trim()), ` is available in ${all.length} clusters.`), told,
				h('div.tools', h('a.button.first', {href: db ? `#/database/${db.uid}/regions` : '#/databases'}, 'Open the database')))
		}, h('button', {type: 'button', onclick: () => add()}, 'Add another cluster'), fewer, h('a.button', {href: '#/databases'}, 'Cancel')), below)
}

// ended waits for a task, has el say how far it is, and throws what has gone wrong. The task goes on without the page.
async function ended(task, el) {
	while (task.status !== 'finished' && task.status !== 'failed' && el.isConnected) {
		const {clusters: [at] = [], worker} = task.progress ?? {}
		renew(el, h('span.state.busy', 'In progress'), at && [' at ', named(at.name)], worker && ': ' + worker)
		await new Promise(done => setTimeout(done, 500))
		task = await get('/v1/crdb_tasks/' + task.id).catch(error => {
			if (error.status === 404) throw error
			return task // its manager may be starting again
		})
	}
	replace(el)
	if (task.errors.length) throw new Error(task.errors.map(e => `At ${e.cluster_name}: ${e.description}`).join('. '))
}

/** clusters is the part of a database's page that has its instances. */
export async function clusters(db) {
	const path = '/v1/crdbs/' + db.crdt_guid, list = h('div'), progress = h('p', {role: 'status'})
	let instances = []

	async function load() {
		try {
			({instances} = await get(path))
			renew(list, table(['Cluster', '#Instance', 'Address'], instances.map(one => [named(one.cluster.name), one.id, one.db_uid ? h('span.quiet', 'This cluster') : one.cluster.url])))
		} catch (error) {
			renew(list, h('p.refused', sentence(error)))
		}
	}

	async function change(body, el) {
		await ended(await ask('POST', path + '/updates', body), progress)
		el.reset()
		await load()
	}

	const other = participant('the cluster'), name = input(), force = h('input', {type: 'checkbox'})
	const adding = form(other.rows, 'Add cluster', () => change({add_instances: [other.instance()]}, adding))
	const removing = form([field('Cluster to remove', name, 'Type its name. Its database is deleted once the other clusters have all its writes.'),
		tick(force, 'Force', 'For a cluster that is permanently lost. Writes that exist only there are lost.')], 'Remove cluster', () => {
		const one = instances.find(one => one.cluster.name === name.value.trim())
		if (!one) throw new Error('no cluster of this database has that name')
		return change({remove_instances: [one.id], force_remove: force.checked}, removing)
	})
	await load()
	listen(list, load)
	// These concern other clusters: a role for this database alone isn't enough.
	return h('section.stack', h('h2', 'Participating clusters'), list, progress, may('update_bdb', 0) && [h('details', h('summary', 'Add a cluster'), adding), h('details', h('summary', 'Remove a cluster'), removing),
		h('p.quiet', 'The Configuration tab affects only this cluster. To change all of them, run:'), copyable(`quorate crdb-cli crdb update --crdb-guid ${db.crdt_guid} --memory-size 2gb`)])
}
