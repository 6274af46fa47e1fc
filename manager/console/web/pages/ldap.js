// The directory that knows people already. The test says how far a name gets: "can't reach" and "wrong" are never the same message.

import {ask, get} from '../api.js'
import {may} from '../data.js'
import {act, field, form, h, named, replace} from '../dom.js'
import {changes, confirm, confirmed, save} from '../writes.js'
import {groups} from './groups.js'

const list = text => text.trim().split(/\s+/).filter(Boolean)

export async function ldap() {
	const now = await get('/v1/cluster/ldap'), query = now.user_dn_query ?? {}, inGroups = now.dn_group_query ?? {}
	const text = (value, props = {}) => h('input', {value: value ?? '', spellcheck: 'false', autocomplete: 'off', ...props}), box = checked => h('input', {type: 'checkbox', checked})
	const uris = text(now.uris?.join(' '), {placeholder: 'ldaps://ldap.example.com', required: true}), starttls = box(!!now.starttls), ca = h('textarea.mono', {rows: 2, spellcheck: 'false', value: now.ca_cert ?? ''}),
		dn = text(now.bind_dn), pass = text('', {type: 'password', placeholder: now.bind_pass ? 'unchanged' : '', autocomplete: 'new-password'})
	const base = text(query.base ?? now.user_dn_template, {placeholder: 'ou=people,dc=example,dc=com', required: true}), filter = text(query.filter ?? (now.user_dn_template ? '' : '(uid=%u)'), {class: 'mono'})
	const inGroup = text(now.dn_group_attr ?? inGroups.filter ?? 'memberOf', {class: 'mono'}), groupBase = text(inGroups.base, {placeholder: 'ou=groups,dc=example,dc=com'})
	const here = box(now.control_plane ?? true), data = box(now.data_plane ?? true), able = may('config_ldap')

	const settings = () => ({
		uris: list(uris.value), starttls: starttls.checked, ca_cert: ca.value, bind_dn: dn.value, ...(pass.value && {bind_pass: pass.value}), control_plane: here.checked, data_plane: data.checked,
		...(filter.value ? {user_dn_template: '', user_dn_query: {base: base.value, filter: filter.value, scope: query.scope ?? 'subtree'}} : {user_dn_template: base.value, user_dn_query: null}),
		...(/%D/.test(inGroup.value) ? {dn_group_attr: '', dn_group_query: {base: groupBase.value, filter: inGroup.value, scope: inGroups.scope ?? 'subtree'}} : {dn_group_attr: inGroup.value, dn_group_query: null}),
	})
	const initial = settings(), path = '/v1/cluster/ldap'
	const submit = async () => {
		const edited = now.uris ? changes(initial, settings()) : settings()
		for (const key of ['user_dn_query', 'dn_group_query']) if (edited[key]) edited[key] = settings()[key]
		if (now.uris && Object.keys(edited).length) await confirm('Save', 'LDAP users must log in to the console again. If the new settings are wrong, they cannot log in at all.')
		await save(path, now, edited)
		return again()
	}
	const turnOff = async () => {
		await confirmed('Turn off', path, () => ['LDAP users can no longer log in to the console or to databases.', 'All LDAP settings are deleted, including the bind password and the CA certificate. Group mappings are kept.'])
		return again()
	}
	const again = () => '#/access/ldap' + (location.hash.endsWith('ldap') ? '/' : '')
	return [h('div.beside.form',
		form([
			field('Server URLs', uris, 'Protocol (ldap or ldaps), host and port. Separate several with spaces.'), h('label.tick', starttls, h('span', h('b', 'STARTTLS'), h('span.help', 'Encrypts ldap:// connections.'))), field('CA certificate', ca, 'In PEM. If empty, the system’s CAs are trusted.'),
			field('Bind DN', dn, 'The service account that searches for users.'), field('Bind password', pass),
			h('h3.intro', 'Authentication query'), field('User base DN', base, 'Or a template such as cn=%u,ou=people,dc=example, with an empty filter.'), field('User filter', filter, '%u stands for the login name.'),
			h('h3.intro', 'Authorization query'), field('Group attribute or filter', inGroup, 'An attribute of the user, or a filter such as (uniqueMember=%D).'), field('Group base DN', groupBase, 'Needed only with a filter.'),
			h('label.tick', here, h('span', h('b', 'Console and API logins (control plane)'))), h('label.tick', data, h('span', h('b', 'Database logins (data plane)')))],
		'Save', submit, now.uris && able && act('Turn off', turnOff)),
		h('aside.connect', tester(!!now.uris))), await groups('dn')]
}

/** passed are the steps of a test, as far as it got. */
export const passed = steps => steps.map(s => h('li', s.skipped ? h('span.quiet', 'Skipped: ') : s.ok ? h('b', 'Passed: ') : [h('span.state.down', 'Failed'), ': '], s.step, s.text && [': ', named(s.text)]))

function tester(on) {
	const name = h('input', {spellcheck: 'false', required: true, autocomplete: 'off'}), password = h('input', {type: 'password', autocomplete: 'off'}), steps = h('ol.todo', {'aria-live': 'polite'})
	if (!on) return [h('h2', 'Test a login'), h('p.quiet', 'Save the settings first.')]
	return [h('h2', 'Test a login'), form([field('Name', name), field('Password', password, 'Without it, only the user’s groups and roles are checked.')], 'Test', async () => {
		const answer = await ask('POST', '/v1/cluster/ldap/test', {username: name.value, password: password.value})
		replace(steps, passed(answer.steps))
	}), steps]
}
