// Groups of people elsewhere, in a directory or at a provider of single sign-on, and which roles they stand for here.

import {ask, get} from '../api.js'
import {may} from '../data.js'
import {act, field, form, h, named, replace, select, table} from '../dom.js'
import {confirmed} from '../writes.js'

/** @param {'dn'|'group'} by how a group is named where people come from */
export async function groups(by) {
	const place = h('section'), able = may('config_ldap'), roles = await get('/v1/roles')

	async function draw() {
		const all = (await get('/v1/ldap_mappings')).filter(m => m[by]), name = h('input', {required: true, autocomplete: 'off'})
		const group = h('input', {required: true, spellcheck: 'false', placeholder: by === 'dn' ? 'cn=support,ou=groups,dc=example,dc=com' : 'support'}), role = select(roles.map(r => [r.uid, r.name]), roles.find(r => r.management === 'db_viewer')?.uid) // not the first one, who may do everything
		replace(place, h('h2', 'Group mappings'),
			table(['Name', 'Group', 'Roles', ''], all.map(m => [named(m.name), h('code', m[by]), m.role_uids.map(uid => roles.find(r => r.uid === uid)?.name ?? uid).join(', '),
				able && act('Remove', async () => {
					await confirmed('Remove', '/v1/ldap_mappings/' + m.uid, now => [['Members of ', named(now.dn || now.group), ' lose the roles of the mapping ', named(now.name), '.']])
					await draw()
				}, {kind: '.small'})]), 'There are no mappings, so no external user has a role.'),
			able && [h('h3', 'Add a mapping'), form([field('Name', name), field(by === 'dn' ? 'Group DN' : 'Group', group), field('Role', role)], 'Add', async () => {
				await ask('POST', '/v1/ldap_mappings', {name: name.value, [by]: group.value, role_uids: [+role.value]})
				await draw()
			})])
	}

	await draw()
	return place
}
