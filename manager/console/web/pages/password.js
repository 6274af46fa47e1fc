// The password of a database's default user: set, add, replace and remove it.

import {ask} from '../api.js'
import {databaseBy, listen, may, refresh} from '../data.js'
import {act, copyable, field, form, h, named, replace} from '../dom.js'
import {count, password as generate} from '../format.js'
import {confirmed, stale} from '../writes.js'

const pathOf = db => '/v1/bdbs/' + db.uid

/**
 * choose asks for a password, and returns what to show afterwards.
 * @param {'PUT'|'POST'} method PUT replaces all passwords, and POST adds one
 */
async function choose(db, action, method, effect) {
	const input = h('input', {type: 'password', autocomplete: 'new-password'}), generated = generate()
	await confirmed(action, pathOf(db), now => {
		if (now.open_to_all !== db.open_to_all) throw stale('the password')
		const requests = databaseBy(db.uid)?.requests
		return [effect, requests >= 1 && [named(now.name), ` receives ${count(requests)} requests per second.`], field('New password', input, 'Leave it empty to generate one.')]
	}, how => ask(method, pathOf(db) + '/passwords', {password: input.value || generated}, how))
	db.open_to_all = false
	await refresh().catch(() => {})
	return input.value ? h('p.help', 'The password is saved.') : [copyable(generated), h('p.help', 'It is shown only once.')]
}

/** offer returns the button that sets the first password or adds a second. It passes the result to show. */
export function offer(db, show) {
	if (!may('update_bdb', db.uid)) return null
	return db.open_to_all
		? act('Set password', async () => show(await choose(db, 'Set password', 'PUT', 'All clients of the default user are disconnected, and get NOAUTH until they send the password.')), {kind: '.small'})
		: act('Add password', async () => show([await choose(db, 'Add password', 'POST', 'Clients can then use either password.'),
			h('p.help', 'The old password stays valid until you revoke it under Configuration.')]), {kind: '.small'})
}

/** passwords is the section of the settings page. */
export function passwords(shown) {
	const db = {...shown}, tools = h('div'), result = h('div', {role: 'status'}), old = h('input', {type: 'password', autocomplete: 'off', required: true})
	const show = text => { draw(); replace(result, text) }
	const remove = async () => {
		await confirmed('Remove password', pathOf(db), now => [now.default_user ? ['Anyone who reaches the port can then read and change the data of ', named(now.name), '.']
			: 'The default user is disabled. If you enable it later, anyone who reaches the port can use the database.'], how => ask('PUT', pathOf(db), {authentication_redis_pass: ''}, how))
		await refresh().catch(() => {})
		db.open_to_all = databaseBy(db.uid)?.open_to_all
		show('The password is removed.')
	}
	const end = async () => {
		await confirmed('Revoke password', pathOf(db), () => ['Clients that still use this password cannot connect again. Open connections continue.'],
			how => ask('DELETE', pathOf(db) + '/passwords', {password: old.value}, how)).catch(error => {
			throw error.code === 'cannot_delete_last_password' ? new Error('this is the only password: use Replace password or Remove password') : error
		})
		old.value = ''
		show('The password is revoked.')
	}
	const draw = () => replace(tools, db.open_to_all ? h('p', db.mutual ? 'There is no password. Clients authenticate with a certificate. ' : 'There is no password, so anyone who reaches the port can use the database. ', offer(db, show)) : [
		h('p.quiet', 'To rotate it without downtime, add a new one, update your clients, and revoke the old one. If the old one is lost, replace it.'),
		h('div.tools', offer(db, show),
			act('Replace password', async () => show(await choose(db, 'Replace password', 'PUT', 'All current passwords stop working. Open connections continue, but new ones need the new password.')), {kind: '.small'}),
			act('Remove password', remove, {kind: '.small'})),
		form([field('Old password', old)], 'Revoke password', end)])
	listen(tools, () => {
		const open = databaseBy(db.uid)?.open_to_all
		if (open === undefined || open === db.open_to_all || tools.querySelector('button:disabled')) return
		db.open_to_all = open
		draw()
	})
	draw()
	return h('section', h('h2', 'Password of the default user'), tools, result)
}
