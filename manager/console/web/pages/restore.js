// Data come back: a backup or a moment of an archive becomes a new database, or replaces what one has.

import {ask, get} from '../api.js'
import {refresh} from '../data.js'
import {field, form, h, named, replace, select} from '../dom.js'
import {second, zone} from '../format.js'
import {said, textOf} from '../health.js'
import {meant, when} from './backups.js'

/**
 * restore makes a new database: who has lost some keys rarely wants to lose those that have come since.
 * @param {() => object} what which backup, or which time, as the API has it
 */
export function restore(db, title, what, ...before) {
	const into = select([['new', 'A new database'], ['old', 'This database, replacing its data']], 'new'), name = h('input', {placeholder: db.name + '-restored', maxlength: 63, autocomplete: 'off', spellcheck: 'false'})
	const called = field('New database name', name), sure = meant(db, () => button), el = form([before, field('Restore into', into), called, sure], '', async () => {
		const old = into.value === 'old', made = await ask('POST', `/v1/bdbs/${db.uid}/actions/restore`, {...what(), ...(old ? {replace: true} : {name: name.value})})
		await refresh().catch(() => {})
		return old ? '#/log/actions' : '#/database/' + made.uid
	}), button = el.querySelector('button.first')
	const draw = () => {
		const old = into.value === 'old'
		called.hidden = old
		sure.hidden = !old
		button.className = old ? 'danger' : 'first'
		button.textContent = old ? 'Delete its data and restore' : 'Restore as a new database'
		button.disabled = old && sure.querySelector('input').value !== db.name
	}
	into.addEventListener('input', draw)
	draw()
	return h('section', h('h2', title), el)
}

// A field for a time has no zone: it is that of the page.
const typed = s => new Date((s - (zone.utc ? 0 : new Date(s * 1000).getTimezoneOffset() * 60)) * 1000).toISOString().slice(0, 19)
const read = text => Date.parse(text + (zone.utc ? 'Z' : '')) / 1000

/** moment has somebody pick a second of an archive. What has happened stands at the line: mostly the second before that is wanted. */
export function moment(db, {status, from, to, problem}) {
	const first = Date.parse(from) / 1000, last = Date.parse(to) / 1000
	if (last <= first) return h('section', h('h2', 'Point-in-time restore'), h('p.quiet', problem ? ['The log archive cannot be restored at present: ', problem] : 'The log archive has no restore points yet.'))
	const at = h('input', {type: 'datetime-local', step: 1, min: typed(first), max: typed(last), value: typed(last), required: true}), line = h('input', {type: 'range', min: first, max: last, value: last, 'aria-label': 'Time line'})
	const marks = h('div.marks', {'aria-hidden': 'true'}), events = h('ol.line.exact')
	const pick = s => { line.value = s; at.value = typed(s) }
	line.addEventListener('input', () => { at.value = typed(+line.value) })
	at.addEventListener('input', () => { if (at.value) line.value = read(at.value) })
	get('/v1/logs?order=desc&limit=1000').then(all => {
		const own = all.map(e => ({...e, at: Math.floor(Date.parse(e.time) / 1000)})).filter(e => e.bdb_uid === db.uid && e.at > first && e.at <= last)
		replace(marks, own.map(e => h('i', {style: {'--at': (e.at - first) / (last - first)}})))
		replace(events, own.slice(0, 8).map(e => h('li', h('time', {datetime: e.time}, second(e.at * 1000)), h('span', said(textOf(e))), h('button.small', {type: 'button', onclick: () => pick(e.at - 1)}, 'One second earlier'))))
	}).catch(() => {}) // who may not see the log picks by time
	return restore(db, 'Point-in-time restore', () => ({time: new Date(read(at.value) * 1000).toISOString()}), h('p.quiet', `From ${when(from)} to ${when(to)}.`, problem && [' The log archive is not confirmed to be restorable: ', named(problem)], status === 'unchecked' && ' These servers do not check their archive.'), h('div.moment', marks, line), events, field('Point in time', at))
}

/** fromLocation lists any backup location, such as that of a deleted database, and imports from it. */
export function fromLocation(db) {
	const location = h('input', {required: true, spellcheck: 'false', autocomplete: 'off'}), found = h('div')
	const list = form([field('Backup location', location)], 'List contents', async () => {
		const source = location.value, {backups, archives} = await ask('POST', '/v1/backups/list', {backup_location: source}, {within: 60000})
		const choices = [...archives.map(a => ['archive/' + a.id, `Log archive ${a.id}`]), ...backups.filter(b => b.state === 'good').map(b => ['backup/' + b.id, `Backup ${b.id}`])]
		replace(found, choices.length ? importing(db, source, choices) : h('p', 'Nothing to restore.'))
	})
	return h('section.remove', h('h2', 'Restore from another location'), h('p', 'Replaces all data of ', named(db.name), ' with that of a deleted database or another cluster.'), list, found)
}

// importing is the form that imports one of the choices in a location.
function importing(db, source, choices) {
	const which = select(choices, choices[0][0]), at = h('input', {type: 'datetime-local', step: 1})
	const el = form([field('Source', which), field('Restore point', at, 'Only for a log archive. Empty: the newest.'), meant(db, () => button)], 'Delete its data and restore this source', async () => {
		const [kind, name] = which.value.split('/')
		await ask('POST', `/v1/bdbs/${db.uid}/actions/import`, {dataset_import_sources: [source], [kind]: name, ...(at.value && {time: new Date(read(at.value) * 1000).toISOString()})}, {within: 60000})
		await refresh().catch(() => {})
		return '#/log/actions'
	}), button = el.querySelector('button')
	button.className = 'danger'
	button.disabled = true
	return el
}
