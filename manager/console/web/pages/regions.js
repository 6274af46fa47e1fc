// The regions of a database: who writes which keys, how late the others are, and what is only here.

import {ask, get} from '../api.js'
import {listen, may, refresh} from '../data.js'
import {act, announce, copyable, field, form, h, named, renew, replace, select, sentence, table} from '../dom.js'
import {count, plural} from '../format.js'
import {confirm} from '../writes.js'
import {clusters} from './clusters.js'

const roles = {home: 'Primary', heir: 'Becoming primary', copy: 'Secondary', active: 'Active', joining: 'Syncing', restored: 'Restored, waiting for the others', 'given-up': 'Removed'}

export async function regions(db) {
	if (!db.region) return first(db)
	const path = `/v1/bdbs/${db.uid}/regions`, list = h('div.stack'), orders = h('div.stack'), said = h('p', {role: 'status'})
	let shown = ''

	async function order(action, body = {}) {
		if (action === 'join') await confirm('Rejoin', 'The data of this region are replaced by those of the other region. If writes exist only here, the data are saved to a file first.')
		if (action === 'home') await confirm('Change primary region', [body.pattern ? ['Keys that match ', h('code', body.pattern)] : 'Keys without a primary region of their own',
			body.region === 'ALL' ? ' become writable in all regions. Locks, unique names and queues in them are no longer safe.' : [' are then written only by ', named(body.region), ', and cannot be written while it is unreachable.']])
		if (action === 'unhome') await confirm('Remove pattern', ['Keys that match ', h('code', body.pattern), ' then follow a shorter pattern, or all other keys. If all regions write those, locks, unique names and queues in these keys are no longer safe.'])
		said.textContent = (await ask('POST', `${path}/${action}`, body, {within: 60000})).description
		await load()
	}

	async function load() {
		try {
			const now = await get(path)
			renew(list, table(['Region', 'Role', '#Lag', '#Missing', 'Link'], now.regions.map(row)), onlyHere(now), homes(now))
			// People may be typing there: it changes only with the roles and the patterns.
			const cast = now.regions.map(r => `${r.name} ${r.role} ${r.reached}`).join() + now.homes.map(one => one.pattern)
			if (cast !== shown && may('update_bdb', db.uid)) replace(orders, ordersFor(now, order))
			shown = cast
		} catch (error) {
			renew(list, h('p.refused', sentence(error)))
		}
	}

	await load()
	listen(list, load)
	return [h('section.stack', list, said, orders),
		db.crdt_guid ? await clusters(db) : may('update_bdb', db.uid) && another(db, path)]
}

function row(r, i) {
	const link = i === 0 ? h('span.quiet', 'This cluster') : r.reached ? 'Connected' : h('span.state.down', 'Unreachable')
	return [named(r.name), roles[r.role] ?? r.role, r.late_ms < 0 ? 'unknown' : (r.late_ms / 1000).toFixed(1) + '\u00a0s',
		r.lacks < 0 ? 'unknown' : plural(r.lacks, 'write'), [link, r.problem && h('div.quiet', r.problem)]]
}

function homes(now) {
	if (now.homes.length === 1) {
		return h('p.quiet', now.homes[0].region === 'ALL' ? 'All regions accept writes. Keys for locks, unique names, stock and queues need a primary region.'
			: 'The primary region executes all writes. Secondary regions answer reads locally, and forward writes to it.')
	}
	return table(['Keys', 'Written by'], now.homes.map(one => [one.pattern === '*' ? 'All others' : h('code', one.pattern),
		[one.region === 'ALL' ? 'All regions' : named(one.region), !one.ready && h('div.quiet', 'Writes wait until all regions know of the change.')]]))
}

function onlyHere(now) {
	if (now.role === 'given-up') return h('p', h('span.state.down', 'Removed'), ` This region accepts no writes. Writes that the other regions lack: ${now.only_here < 0 ? 'not counted yet' : count(now.only_here)}.`)
	if (now.regions.length === 1) return h('p', 'There is no other region yet, so the data exists only here.')
	return h('p', 'Not replicated yet, and lost if this region fails permanently: ', h('strong', plural(now.only_here, 'write')), '.')
}

// ordersFor offers what makes sense as things are. What can lose writes has to be typed.
function ordersFor(now, order) {
	const away = now.regions.filter(r => !r.reached).map(r => r.name)
	if (now.role === 'given-up') {
		const address = h('input', {required: true, value: now.regions.find(r => r.name === now.home)?.addresses?.[0] ?? ''})
		return form([field('Address of another region', address, 'Its data replaces the data here. If some writes exist only here, the data is saved to a file first.')],
			'Rejoin', () => order('join', {address: address.value.trim()}))
	}
	if (away.length === 0) {
		if (now.regions.length === 1) return []
		const keys = h('input', {required: true, placeholder: 'lock:*', maxlength: 128})
		const home = h('select', now.regions.map(r => h('option', {value: r.name}, r.name)), h('option', {value: 'ALL'}, 'None: all regions write'))
		const patterns = now.homes.map(one => one.pattern).filter(p => p !== '*'), pattern = select(patterns.map(p => [p, p]))
		return [h('div.tools', now.regions.filter(r => r.role === 'copy' || r.role === 'active').map(r => act(`Make ${r.name} primary`, () => order('home', {region: r.name}))),
			now.role !== 'active' && act('Let all regions write', () => order('home', {region: 'ALL'}))),
		form([field('Key pattern', keys, 'All regions send commands for these keys to their primary region, so that they stay linearizable.'), field('Primary region', home)],
			'Add the pattern', () => order('home', {pattern: keys.value.trim(), region: home.value})),
		patterns.length > 0 && form([field('Pattern to remove', pattern)], 'Remove the pattern', () => order('unhome', {pattern: pattern.value}))]
	}
	if (now.role === 'home' || now.role === 'joining') return []
	const name = h('input', {required: true, autocomplete: 'off'})
	return form([field(`To take over, type ${now.name}`, name, `This removes ${away.join(', ')}, and loses the writes that exist only there.`)], 'Promote this region', () => {
		if (name.value.trim() !== now.name) throw new Error(`this region is ${now.name}`)
		return order('promote')
	})
}

function another(db, path) {
	const secret = h('div'), [at] = db.live
	return h('section.stack', h('h2', 'Add a secondary region (Replica Of)'), h('p', 'Run this command in the other cluster:'),
		copyable(`quorate manager database create ${db.name} --region NAME --of ${at?.text ?? 'HOST:PORT'} --client-password${db.tls_mode === 'enabled' ? ' --set tls_mode=enabled' : ''}`),
		h('p.quiet', 'It asks for the region secret, which allows reading and writing all data.'),
		act('Show the secret', async () => { replace(secret, copyable((await ask('POST', path + '/secret', {})).secret)) }), secret)
}

function first(db) {
	const name = h('input', {required: true, placeholder: 'eu', maxlength: 40})
	return h('section', h('p', 'This database exists in one cluster. To replicate it to other clusters (active-passive, or Replica Of), first give this region a name.'),
		may('update_bdb', db.uid) && form([field('Region name', name, 'Nothing is replicated until another region joins.')], 'Enable regions', async () => {
			await ask('PUT', `/v1/bdbs/${db.uid}`, {region: name.value.trim()})
			await refresh(['list'])
			announce('Regions are enabled.')
			dispatchEvent(new HashChangeEvent('hashchange'))
		}))
}
