// Backups of a database: how old the last good one is, where they go, what went wrong, and how data come back from them.

import {ask, get} from '../api.js'
import {listen, machineName, may, refresh} from '../data.js'
import {act, field, form, h, named, renew, replace, select, table} from '../dom.js'
import {bytes, clock, count, date, plural, span} from '../format.js'
import {changes, confirm, save as saveEdited} from '../writes.js'
import {fromLocation, moment, restore} from './restore.js'

/** when is a moment, as people say it. */
export const when = text => { const time = Date.parse(text); return `${date(time)}, ${clock(time)}` }
const often = [[3600, 'every hour'], [21600, 'every 6 hours'], [43200, 'every 12 hours'], [86400, 'every day'], [604800, 'every week']]
const states = {unfinished: 'Not finished', missing: 'Deleted', damaged: 'Damaged', unreadable: 'Unreadable'}

export async function backups(db) {
	const path = '/v1/bdbs/' + db.uid, now = h('div.how'), list = h('div'), chosen = h('div'), there = h('section', h('h2', 'Stored backups'), list, chosen), any = h('div'), tools = h('div.tools')
	const loaded = await get(path) // before the form's values, so that a change in between counts as a conflict
	let is = await get(path + '/backups'), known = '', drawn = ''

	async function load() {
		is = await get(path + '/backups')
		draw()
	}
	function draw() {
		renew(now, how(is))
		tools.hidden = !is.place || !!is.running
		there.hidden = !is.place
		const archived = `${is.archive?.status} ${is.archive?.problem} ${is.archive?.to > is.archive?.from}`
		if (archived !== drawn) replace(any, is.archive && may('start_bdb_import', db.uid) && moment(db, is.archive))
		drawn = archived
		const fresh = `${is.place} ${is.last_good?.ended} ${is.last_good?.text}` // its time alone isn't enough: small ones end within one second
		if (!is.place || fresh === known) return
		known = fresh
		replace(list, h('p.quiet', `Reading ${is.place} …`))
		stored().catch(error => replace(list, h('p', h('span.state.warn', 'Unknown'), ' ', error.message)))
	}
	async function stored() {
		const {backups} = await get(path + '/backups/stored'), able = may('start_bdb_import', db.uid)
		replace(list, table(['Time', 'Status', '#Keys', '#Size', ''], backups.map(b => [when(b.time), states[b.state] ? h('span.state.note', states[b.state]) : b.encrypted ? 'Good, encrypted' : 'Good',
			count(b.keys), bytes(b.bytes), able && b.state === 'good' && h('button.small', {type: 'button', 'aria-label': 'Restore the backup of ' + when(b.time), onclick: () => {
				replace(chosen, restore(db, 'Restore the backup of ' + when(b.time), () => ({backup: b.id})))
				chosen.querySelector('select').focus()
			}}, 'Restore')]), 'None yet.'))
	}

	if (may('start_bdb_export', db.uid)) tools.append(act('Back up now', async () => { await ask('POST', path + '/backups'); await load() }),
		act('Test restore now', async () => { await ask('POST', path + '/backups/restore_test'); await load() }))
	draw()
	listen(now, () => load().catch(() => {}))
	return [h('div.beside', h('div', now, tools, there, any), may('update_bdb', db.uid) && schedule(db, loaded, () => is, load)),
		may('start_bdb_export', db.uid) && elsewhere(db), may('start_bdb_import', db.uid) && upload(db), may('start_bdb_import') && fromLocation(db)]
}

// how says how backups are, the most important thing first.
function how({settings, place, last_good: last, next_time: next, age_seconds: age, late_seconds: late, running, last_failure: failed, restore_test: test}) {
	return [
		h('p.lead', last ? `The last good backup is ${span(age * 1000)} old.` : settings.backup ? 'There is no good backup yet.' : 'This database has no backups.'),
		h('p.quiet', !place ? 'Enter a location to schedule them.' : [`Location: `, named(place), '. ', next ? `The next backup starts ${late > 0 || Date.parse(next) <= Date.now() ? 'now' : when(next)}.` : 'Periodic backups are off.']),
		running && h('p', h('span.state.busy', {style: {'--part': running.progress + '%'}}, running.progress + '\u00a0%'), ` A backup is being taken on ${machineName(running.node_uid)}.`),
		failed && h('p', h('span.state.' + (late > 0 ? 'down' : 'warn'), 'Failed'), ` ${when(failed.time)}: ${failed.reason}`, failed.attempts > 1 && ` (${plural(failed.attempts, 'attempt')} since the last good one)`),
		...(place && test ? tested(test) : []),
	]
}

// tested says when a restore test last succeeded, and what it checked.
function tested({enabled, last_success: passed, last_failure: failed, next_time: next, running_action_uid: running}) {
	return [
		failed && h('p', h('span.state.warn', 'Restore test failed'), ` ${when(failed.time)}: ${failed.reason}`),
		h('p', !passed ? 'No restore test has succeeded yet.' : [passed.files_only && h('span.state.note', 'Files only'), ` The last successful restore test was ${when(passed.time)}. ${passed.description}`]),
		h('p.quiet', running ? 'A restore test is running.' : !enabled ? 'The weekly restore test is turned off.' : next ? `The next restore test begins ${when(next)}.` : ''),
	]
}

// schedule is where backups go, and how often. The manager tries a place before it takes it.
function schedule(db, loaded, current, load) {
	const {settings: s, place} = current(), was = s.backup_location?.url ?? s.backup_location?.path ?? place
	const to = h('input', {value: was, required: true, spellcheck: 'false', autocomplete: 'off', placeholder: 's3://KEY:SECRET@BUCKET/PATH'}), every = s.backup_interval || 86400
	const pace = select(often.some(([n]) => n === every) ? often : [[every, `every ${span(every * 1000)}`], ...often], every), days = h('input', {type: 'number', min: 0, value: s.backup_history})
	const recipient = h('input', {value: s.backup_recipient ?? '', spellcheck: 'false', autocomplete: 'off', placeholder: 'age1…'}), said = h('p.help', {role: 'status'}), moments = h('input', {type: 'checkbox', checked: s.backup_continuous})
	const weekly = h('input', {type: 'checkbox', checked: current().restore_test?.enabled ?? true})
	const save = async body => {
		said.textContent = ''
		const saved = await saveEdited('/v1/bdbs/' + db.uid, loaded, body)
		for (const key of Object.keys(body)) loaded[key] = saved[key]
		await load()
	}
	const values = () => ({backup_interval: +pace.value, backup_history: +days.value, backup_recipient: recipient.value, backup_continuous: moments.checked, backup_restore_test: weekly.checked, backup_location: to.value})
	let initial = values()
	const off = act('Turn off periodic backups', async () => {
		await confirm('Turn off periodic backups', 'Scheduled backups and the log archive stop. Existing backups are kept.')
		await save({backup: false})
		off.hidden = true
	})
	off.hidden = !s.backup
	return h('aside.connect', h('h2', 'Periodic backup'), form([
		field('Location', to, 'An s3://, gs://, az://, sftp:// or https:// URL, or a path below “backups” in the managers’ directories. Mount a separate disk there.'),
		field('Interval', pace), field('Retention (days)', days, '0 keeps backups forever.'), field('Encryption key', recipient, 'A public key. Restoring needs its private key. If empty, backups are not encrypted.'),
		h('label.tick.plain-tick', moments, h('span', h('b', 'Point-in-time recovery'), h('span.help', 'Keeps a log archive, so that you can restore any second. The servers write it directly, so the location must not contain a password.'))),
		h('label.tick.plain-tick', weekly, h('span', h('b', 'Weekly restore test'), h('span.help', 'Uses only spare memory.'))), said], 'Test and save', async () => {
		// A stale page must not undo other changes, such as a new key.
		const edited = changes(initial, values())
		if (place && edited.backup_history) await confirm('Save', `Backups older than ${edited.backup_history} days will be deleted.`)
		await save({...(!place && {backup_interval: +pace.value}), ...(off.hidden && {backup: true}), ...edited})
		initial = values()
		said.textContent = 'The location works, and the settings are saved.'
		off.hidden = false
	}, off))
}

/** meant is a field for the name of a database whose data are to go, and has a button wait for it. */
export function meant(db, button) {
	const name = h('input', {autocomplete: 'off', spellcheck: 'false', oninput: () => { button().disabled = name.value !== db.name }})
	return field('Type the database name', name, 'All of its current data is deleted.')
}

// elsewhere writes one file for redis-server.
function elsewhere(db) {
	const to = h('input', {required: true, spellcheck: 'false', autocomplete: 'off', placeholder: 'monday.rdb'})
	return h('section', h('h2', 'Export'), h('p.quiet', 'Writes one RDB file, without interrupting clients.'), form([field('Destination', to, 'A backup location, or a file in one.')], 'Export', async () => {
		await ask('POST', `/v1/bdbs/${db.uid}/actions/export`, {export_location: to.value})
		await refresh().catch(() => {})
		return '#/log/actions'
	}))
}

// upload replaces all data by those of a file.
function upload(db) {
	const from = h('input', {required: true, spellcheck: 'false', autocomplete: 'off', placeholder: 'https://files.example.com/dump.rdb'})
	const skip = h('input', {type: 'checkbox'})
	const skipping = h('label.tick.plain-tick', skip, h('span', h('b', 'Skip unsupported keys'), h('span.help', 'Otherwise, such keys are listed and nothing is changed.')))
	const el = form([field('Import from', from, 'An RDB file or a backup: a URL, or a path below “backups”.'), skipping, meant(db, () => button)], 'Delete its data and import', async () => {
		await ask('POST', `/v1/bdbs/${db.uid}/actions/import`, {dataset_import_sources: [from.value], ...(skip.checked && {skip_unsupported: true})})
		await refresh().catch(() => {})
		return '#/log/actions'
	}), button = el.querySelector('button')
	button.className = 'danger'
	button.disabled = true
	return h('section.remove', h('h2', 'Import'), h('p', 'Deletes all data of ', named(db.name), ', and loads a file instead.'), el)
}
