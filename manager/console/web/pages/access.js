// Who may do what: people, their roles, rules for data, and the directory that knows people already.

import {ask} from '../api.js'
import {may, me} from '../data.js'
import {field, form, h, named, tabs} from '../dom.js'
import {another} from '../login.js'
import {ldap} from './ldap.js'
import {people} from './people.js'
import {roles} from './roles.js'
import {rules} from './rules.js'
import {sso} from './sso.js'

const parts = {
	users: ['Users', people, 'view_all_users_info'], roles: ['Roles', roles, 'update_role'], rules: ['Redis ACLs', rules, 'update_redis_acl'],
	ldap: ['LDAP', ldap, 'view_all_ldap_mappings_info'], sso: ['Single sign-on', sso, 'config_sso'], me: ['My account', mine],
}

export default async function ([part, ...rest]) {
	const mayBe = Object.entries(parts).filter(([, [, , right]]) => !right || may(right)), [key, [title, show]] = mayBe.find(([key]) => key === part) ?? mayBe[0]
	return {title, body: [h('h1', 'Access control'), tabs(mayBe.map(([to, [text]]) => [text, '#/access/' + to, to === key]), 'Access control'), await show(rest)]}
}

function mine() {
	const old = h('input', {type: 'password', autocomplete: 'current-password', required: true}), fresh = h('input', {type: 'password', autocomplete: 'new-password', required: true}),
		said = h('p.help', {role: 'status'})
	return h('div', h('p.lead', named(me.name), me.email && me.email !== me.name && ', ' + me.email),
		me.uid > 0 && h('section', h('h2', 'Password'), form([field('Current password', old), field('New password', fresh), said], 'Change password', async () => {
			await another(me.email || me.name, old.value, fresh.value)
			old.value = fresh.value = ''
			said.textContent = 'Changed. Your other sessions must log in again.'
		})),
		h('section', h('button', {type: 'button', onclick: async () => { await ask('DELETE', '/v1/session', undefined, {once: true}).catch(() => {}); location.reload() }}, 'Log out')))
}
