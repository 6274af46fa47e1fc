// Settings say what a change does before it is saved: the manager is asked with each change. Only changed fields are sent; the same change stands there
// as a command.

import {ask, get} from '../api.js'
import {databaseBy, listen, may, refresh, silentSince} from '../data.js'
import {act, announce, copyable, facts, field, h, named, replace, sentence, tell} from '../dom.js'
import {count} from '../format.js'
import {plain} from '../health.js'
import {about, trying} from '../trying.js'
import {confirm, save as saveEdited} from '../writes.js'
import {groups} from './fields.js'
import {passwords} from './password.js'

const short = text => text.length > 60 ? text.slice(0, 40) + '…' : text || '–'
const shellWord = text => /^[\w.,=:-]+$/.test(text) ? text : `'${text.replaceAll("'", `'\\''`)}'`

// make returns the control of a setting. The value of a checkbox is 'true' or 'false'.
function make(setting, db) {
	const control = setting.make(db)
	return control.type !== 'checkbox' ? control
		: Object.defineProperty(control, 'value', {get: () => String(control.checked), set: v => { control.checked = v === 'true' }})
}

/** settings returns the Configuration tab. @param {import('../data.js').Database} listed @param {string} [sought] the setting to highlight */
export async function settings(listed, sought) {
	// The list of databases lacks the settings that only their servers know.
	const path = '/v1/bdbs/' + listed.uid, db = {...listed, ...!silentSince && await get(path, {within: 4000}).catch(() => null)}, able = may('update_bdb', db.uid)
	const bar = h('div.save', {hidden: true, role: 'region', 'aria-label': 'Changes'}), wrong = h('p.refused', {role: 'alert'}), list = h('ul'), command = h('div'), notices = h('div')
	const all = Object.entries(groups).flatMap(([group, settings]) => settings.map(f => {
		const control = make(f, db), row = field(f.label, control, f.help ?? '')
		control.disabled = !able
		control.addEventListener('input', () => { linkClustering(f.name); update() })
		row.classList.toggle('sought', f.name === sought)
		return {...f, group, control, was: control.value, loaded: db[f.name], row}
	}))

	// A database is clustered if it has more than one shard, so each of these controls follows the other.
	function linkClustering(edited) {
		const [clustered, shards] = ['sharding', 'shards_count'].map(name => all.find(f => f.name === name).control)
		if (edited === 'sharding') shards.value = clustered.checked ? Math.max(2, db.shards_count) : 1
		if (edited === 'shards_count') clustered.checked = shards.value > 1
	}

	const text = (f, v) => f.control.localName === 'select' ? [...f.control.options].find(o => o.value === v)?.textContent ?? v
		: f.control.type === 'checkbox' ? {true: 'On', false: 'Off'}[v] : v
	const changed = () => all.filter(f => f.control.value !== f.was)
	const sent = f => [f.name, f.send ? f.send(f.control.value) : f.control.value]
	const wanted = () => Object.fromEntries([...changed(), ...all.filter(f => f.name === 'tls_certificate' && changed().some(f => f.name === 'tls_key'))].map(sent)) // a key goes with its certificate

	const check = trying(() => ask('PUT', path + '?dry_run', wanted()), (answer, error) => {
		const of = error && about(error), row = all.find(f => f.name === of)
		for (const f of all) tell(f.row, f === row ? sentence(error) : '')
		wrong.textContent = error && !row ? sentence(error) : ''
		save.disabled = !!error
		replace(notices, answer?.notices?.filter(text => text.startsWith('The name')).map(text => h('p.help', text)))
		for (const f of changed()) {
			const says = answer?.effects.filter(e => e.field === f.name || f.name === 'aof_policy' && e.field === 'data_persistence').map(e => plain(e.text))
			replace(list.querySelector(`[data-field=${f.name}]`), says?.length ? says : f === row && 'Not possible.')
		}
	})

	function update() {
		const now = changed()
		for (const f of all) f.row.classList.toggle('changed', now.includes(f))
		bar.hidden = !now.length
		save.disabled = true // until the manager has said what it does
		replace(list, now.map(f => h('li', h('b', f.label), ' ', h('del', short(text(f, f.was))), ' → ', h('ins', short(text(f, f.control.value))), h('p', {'data-field': f.name}))))
		replace(command, copyable(`quorate manager database change ${db.name} ${now.map(f => f.option?.(f.control.value) ?? '--set ' + shellWord(`${f.name}=${JSON.stringify(wanted()[f.name])}`)).join(' ')}`))
		if (now.length) check()
		else for (const f of all) tell(f.row, '')
	}

	let saves = 0
	const saving = act('Update', async () => {
		const harm = (await ask('PUT', path + '?dry_run', wanted())).effects.filter(e => e.destructive)
		if (harm.length) await confirm('Update', ...harm.map(e => plain(e.text)))
		const edited = await saveEdited(path, Object.fromEntries(all.map(f => [f.name, f.loaded])), wanted())
		const saved = Object.assign(db, await get(path).catch(() => edited))
		for (const f of changed()) Object.assign(f, {was: f.control.value, loaded: saved[f.name]})
		saves++
		update()
		announce('Saved')
		await refresh().catch(() => {})
	}, {kind: '.first'})
	const save = saving.firstChild
	const undo = () => {
		for (const f of all) Object.assign(f, {loaded: {...db, ...databaseBy(db.uid)}[f.name]}).control.value = f.was
		update()
	}
	bar.append(list, notices, wrong, h('details', h('summary', 'As a command'), command), h('div.tools', saving, h('button', {type: 'button', onclick: undo}, 'Undo')))

	// What somebody else changes meanwhile is shown where nobody has typed.
	listen(bar, async () => {
		const before = saves, now = databaseBy(db.uid) && !silentSince && await get(path).catch(() => null), others = []
		if (before !== saves) return
		Object.assign(db, now)
		for (const f of now ? all : []) {
			const fresh = make(f, now).value
			if (f.control.value === f.was) f.loaded = now[f.name] // an edited field keeps the value that the edit is based on
			if (fresh === f.was) continue
			if (f.control.value === f.was) f.control.value = fresh
			f.was = fresh
			others.push(f.label)
		}
		if (others.length) {
			announce('Somebody has changed: ' + others.join(', '))
			update()
		}
	})
	const sections = Object.keys(groups).map(group => h('fieldset.group', h('legend', h('h2', group)), all.filter(f => f.group === group).map(f => f.row)))
	return [facts({'Database ID': db.uid, Port: db.endpoints[0]?.port, 'Redis version': db.redis_version, 'Quorate release': db.release, 'OSS Cluster API': db.oss_cluster ? 'On' : 'Off'}),
		!able && h('p.quiet.intro', 'Your roles allow you to view this configuration, but not to edit it.'),
		h('div.beside.form', h('form', {onsubmit: e => { e.preventDefault(); if (!save.disabled) save.click() }}, sections), bar),
		able && [h('div', {class: sought === 'password' && 'sought'}, passwords(db)), program(db), remove(db)]]
}

// program has the newest one run the database.
const program = db => may('update_bdb_with_action', db.uid) && h('section', h('h2', 'Upgrade'), h('p.quiet', `The database runs release ${db.release}. An upgrade restarts one node at a time, and clients must reconnect.`),
	h('div.tools', act('Upgrade database', async button => {
		await confirm('Upgrade database', 'If there is a newer release, the nodes restart one at a time and clients must reconnect.')
		const {release} = await ask('POST', `/v1/bdbs/${db.uid}/upgrade`)
		button.textContent = release === db.release ? 'Already up to date' : 'Upgrading to ' + release
		await refresh().catch(() => {})
	})))

// remove asks for the name: such a button is never one press away.
function remove(db) {
	const name = h('input', {autocomplete: 'off', spellcheck: 'false', oninput: () => { button.disabled = name.value !== db.name }})
	const deleting = act('Delete database', async () => {
		await ask('DELETE', '/v1/bdbs/' + db.uid)
		await refresh().catch(() => {})
		return '#/databases'
	}, {kind: '.danger', disabled: true}), button = deleting.firstChild
	return h('section.remove', h('h2', 'Delete this database'),
		h('p', 'All data of ', named(db.name), ' is deleted permanently, on all replicas.', db.requests ? ` It is receiving ${count(db.requests)} requests per second.` : ''),
		db.region && otherRegions(db),
		db.crdt_guid && h('p', `It is instance ${db.crdt_replica_id} of the Active-Active database `, h('code', db.crdt_guid), '. Other clusters keep their instances, and lack what only this one has. ', h('a', {href: `#/database/${db.uid}/regions`}, 'Removing this cluster'), ' loses nothing.'),
		h('div.tools', field('Type the database name', name), deleting))
}

// otherRegions names the regions that a deletion leaves behind. The page does not wait for them.
function otherRegions(db) {
	const text = h('p'), is = `It is region ${db.region}`
	get(`/v1/bdbs/${db.uid}/regions`).then(now => {
		if (now.regions.length < 2 || now.role === 'given-up') return
		replace(text, `${is} of a database that also has these regions: ${now.regions.slice(1).map(r => r.name).join(', ')}. They report it as unreachable until you remove it there.`,
			now.homes.some(one => one.region === now.name) && [' First ', h('a', {href: `#/database/${db.uid}/regions`}, 'choose another primary region'), ', or they cannot write its keys.'])
	}, error => replace(text, `${is}, and its other regions are unknown. `, sentence(error)))
	return text
}
