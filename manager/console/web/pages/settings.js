// Settings say what a change does before it is saved: the manager is asked with each change. Only changed fields are sent; the same change stands there
// as a command.

import {ask, get} from '../api.js'
import {databaseBy, listen, may, refresh} from '../data.js'
import {act, announce, copyable, field, h, named, replace, select, sentence, tell} from '../dom.js'
import {count, memory, size, typed} from '../format.js'
import {plain} from '../health.js'
import {about, trying} from '../trying.js'
import {confirm, save as saveEdited} from '../writes.js'
import {passwords} from './password.js'

const yes = v => v === 'true', pem = value => h('textarea.mono', {rows: 2, spellcheck: 'false', value})

// Each field has its name in the API, what it is there, and its option on the command line where that has one.
const fields = [
	{name: 'name', label: 'Name', make: db => h('input', {value: db.name, maxlength: 63, spellcheck: 'false', required: true})},
	{name: 'memory_size', label: 'Memory limit', make: db => h('input', {value: typed(db.memory_size), spellcheck: 'false'}), send: size,
		option: v => '--memory ' + memory(size(v)), help: 'With copies half of it is for data. 0: no limit.'},
	{name: 'replication', label: 'Copies', make: db => select([[true, 'on three machines'], [false, 'on one machine']], db.replication), send: yes,
		option: v => '--replication=' + v, help: 'With three, any one machine may die.'},
	{name: 'shards_count', label: 'Shards', make: db => select([...new Set([1, 2, 3, 4, 6, 8, 12, 16, db.shards_count])].sort((a, b) => a - b).map(n => [n, n]), db.shards_count), send: Number,
		option: v => '--shards ' + v, help: 'More shards let more processors and disks work.'},
	{name: 'data_persistence', label: 'Writes are kept', make: db => select([['aof', 'on disk'], ['snapshot', 'on disk, with a file for redis-server'], ['disabled', 'only in memory']], db.data_persistence), option: v => '--persistence ' + v},
	{name: 'aof_policy', label: 'A write is on disk', make: db => select([['appendfsync-always', 'before it is acknowledged'], ['appendfsync-every-sec', 'within a second']], db.aof_policy)},
	{name: 'eviction_policy', label: 'When it is full', make: db => select([['noeviction', 'refuse writes'], ['allkeys-lru', 'drop keys not used for longest'], ['allkeys-lfu', 'drop keys used least'],
		['allkeys-random', 'drop any keys'], ['volatile-lru', 'drop expiring keys not used for longest'], ['volatile-lfu', 'drop expiring keys used least'], ['volatile-ttl', 'drop keys that expire soonest'],
		['volatile-random', 'drop any expiring keys']], db.eviction_policy), option: v => '--eviction ' + v},
	{name: 'tls_mode', label: 'TLS', make: db => select([['enabled', 'clients have to use it'], ['disabled', 'off']], db.tls_mode)},
	{name: 'default_user', label: 'Clients without a name', make: db => select([[true, 'connect with the password'], [false, 'can’t connect']], db.default_user), send: yes},
	{name: 'max_connections', label: 'Connections at most', make: db => h('input', {type: 'number', min: 0, value: db.max_connections}), send: Number, help: 'To each of its machines. 0: the server’s own limit.'},
	{name: 'shards_placement', label: 'Writes are executed', make: db => select([['sparse', 'by all its machines'], ['dense', 'by one machine']], db.shards_placement), option: v => '--placement ' + v},
	{name: 'witness', label: 'The third copy', make: db => select([[true, 'is on disk only: a witness'], [false, 'is in memory, too']], db.witness), send: yes,
		help: 'As safe, with a third less memory. With several shards all three are in memory.'},
	{name: 'rack_aware', label: 'Zones', make: db => select([[true, 'each copy in another one'], [false, 'as there is room']], db.rack_aware), send: yes},
	{name: 'tags', label: 'Tags', make: db => h('input', {value: db.tags.map(t => `${t.key}=${t.value}`).join(', '), spellcheck: 'false', placeholder: 'team=shop, env=test'}),
		send: v => v.split(',').map(t => t.trim()).filter(Boolean).map(t => { const [key, ...rest] = t.split('='); return {key: key.trim(), value: rest.join('=').trim()} })},
	{name: 'authentication_ssl_client_certs', label: 'Clients show', make: db => pem(db.authentication_ssl_client_certs.map(c => c.client_cert).join('\n')), help: 'Certificates in PEM, one of which theirs has to be or come from. Empty: none.',
		send: v => (v.match(/-----BEGIN[^]*?-----END [^-]*-----/g) ?? (v.trim() ? [v] : [])).map(client_cert => ({client_cert}))},
	{name: 'tls_certificate', label: 'Clients see', make: db => pem(db.tls_certificate), help: 'A certificate in PEM. Empty: that of each machine, which is renewed by itself.', option: () => '--tls-cert-file FILE'},
	{name: 'tls_key', label: 'Its key', make: () => pem(''), help: 'Nobody can read it again.', option: () => '--tls-key-file FILE'},
]

const short = text => text.length > 60 ? text.slice(0, 40) + '…' : text || '–'

export function settings(db) {
	const bar = h('div.save', {hidden: true, role: 'region', 'aria-label': 'Changes'}), wrong = h('p.refused', {role: 'alert'}), list = h('ul'), command = h('div')
	const all = fields.map(f => {
		const control = f.make(db), one = {...f, control, was: control.value, loaded: db[f.name], row: field(f.label, control, f.help ?? '')}
		control.addEventListener('input', update)
		return one
	})
	const text = (f, v) => f.control.localName === 'select' ? [...f.control.options].find(o => o.value === v)?.textContent ?? v : v
	const changed = () => all.filter(f => f.control.value !== f.was)
	const sent = f => [f.name, f.send ? f.send(f.control.value) : f.control.value]
	const wanted = () => Object.fromEntries([...changed(), ...all.filter(f => f.name === 'tls_certificate' && changed().some(f => f.name === 'tls_key'))].map(sent)) // a key goes with its certificate
	const path = '/v1/bdbs/' + db.uid

	const check = trying(() => ask('PUT', path + '?dry_run', wanted()), (answer, error) => {
		const of = error && about(error), row = all.find(f => f.name === of)
		for (const f of all) tell(f.row, f === row ? sentence(error) : '')
		wrong.textContent = error && !row ? sentence(error) : ''
		save.disabled = !!error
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
		save.textContent = now.length > 1 ? `Save ${now.length} changes` : 'Save'
		replace(list, now.map(f => h('li', h('b', f.label), ' ', h('del', short(text(f, f.was))), ' → ', h('ins', short(text(f, f.control.value))), h('p', {'data-field': f.name}))))
		replace(command, copyable(`quorate manager database change ${db.name} ${now.map(f => f.option?.(f.control.value) ?? `--set ${f.name}=${JSON.stringify(wanted()[f.name]).replace(/^"(.*)"$/, '$1')}`).join(' ')}`))
		if (now.length) check()
		else for (const f of all) tell(f.row, '')
	}

	const saving = act('Save', async () => {
		const harm = (await ask('PUT', path + '?dry_run', wanted())).effects.filter(e => e.destructive)
		if (harm.length) await confirm('Save', ...harm.map(e => plain(e.text)))
		const saved = await saveEdited(path, Object.fromEntries(all.map(f => [f.name, f.loaded])), wanted())
		for (const f of changed()) Object.assign(f, {was: f.control.value, loaded: saved[f.name]})
		update()
		announce('Saved')
		await refresh().catch(() => {})
	}, {kind: '.first'})
	const save = saving.firstChild
	const undo = () => {
		for (const f of all) Object.assign(f, {loaded: (databaseBy(db.uid) ?? db)[f.name]}).control.value = f.was
		update()
	}
	bar.append(list, wrong, h('details', h('summary', 'As a command'), command), h('div.tools', saving, h('button', {type: 'button', onclick: undo}, 'Undo')))

	// What somebody else changes meanwhile is shown where nobody has typed.
	listen(bar, () => {
		const now = databaseBy(db.uid), others = []
		for (const f of now ? all : []) {
			const fresh = f.make(now).value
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
	return [h('div.beside.form', h('form', {onsubmit: e => { e.preventDefault(); if (!save.disabled) save.click() }}, all.map(f => f.row)), bar), passwords(db), program(db), remove(db)]
}

// program has the newest one run the database.
const program = db => may('update_bdb_with_action', db.uid) && h('section', h('h2', 'Program'), h('p.quiet', `It runs release ${db.release}. The newest one replaces it node by node: clients connect again.`),
	h('div.tools', act('Run the newest release', async button => {
		await confirm('Run the newest release', 'If there is a newer release, the nodes restart one at a time and clients must reconnect.')
		const {release} = await ask('POST', `/v1/bdbs/${db.uid}/upgrade`)
		button.textContent = release === db.release ? 'It runs the newest one' : 'It gets ' + release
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
		h('p', 'All data of ', named(db.name), ' are lost, with their copies.', db.requests ? ` It gets ${count(db.requests)} requests a second now.` : ''),
		db.region && otherRegions(db),
		db.crdt_guid && h('p', `It is instance ${db.crdt_replica_id} of the Active-Active database `, h('code', db.crdt_guid), '. Other clusters keep their instances, and lack what only this one has. ', h('a', {href: `#/database/${db.uid}/regions`}, 'Removing this cluster'), ' loses nothing.'),
		h('div.tools', field('Type its name', name), deleting))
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
