// Who may use the data of one database: applications with users of their own, and the roles of people.

import {ask, get} from '../api.js'
import {databaseBy, may, refresh} from '../data.js'
import {act, copyable, field, form, h, named, replace, select, table} from '../dom.js'
import {confirm, grant} from '../writes.js'

export function clients(db) {
	const list = h('div'), add = h('div'), able = may('update_bdb', db.uid)

	async function draw() {
		const [users, roles, rules] = await Promise.all([get(`/v1/bdbs/${db.uid}/users`), get('/v1/roles'), get('/v1/redis_acls')])
		const rule = uid => rules.find(a => a.uid === uid)?.name ?? uid, role = uid => roles.find(r => r.uid === uid)?.name ?? uid
		const path = name => `/v1/bdbs/${db.uid}/users/${encodeURIComponent(name)}`
		replace(list,
			h('section', h('h2', 'Applications'), h('p.quiet', 'Each has a name and a password that open nothing but this database.'),
				table(['Name', 'May', ''], users.map(u => [named(u.name), rule(u.redis_acl_uid), able && h('span.tools',
					act('Add a password', async () => shown(u.name, (await ask('POST', path(u.name) + '/passwords', {})).password), {kind: '.small'}),
					act('Remove', async () => {
						await confirm('Remove', [named(u.name), ' is disconnected from ', named(db.name), ', and its passwords are deleted.'])
						await ask('DELETE', path(u.name))
						await draw()
					}, {kind: '.small'}))]), 'None yet.')),
			h('section', h('h2', 'Roles of people'), h('p.quiet', 'Users of a role without a rule here can’t connect.'),
				table(['Role', 'May', ''], db.roles_permissions.map(g => [named(role(g.role_uid)), rule(g.redis_acl_uid), able && act('Take away', async () => {
					await confirm('Take away', ['Users of the role ', named(role(g.role_uid)), ' lose the access that it gives them to ', named(db.name), '.'])
					await change(g.role_uid, g.redis_acl_uid, 0)
				}, {kind: '.small'})]), 'None yet.')))
		if (able) forms(roles, rules)
	}

	async function change(role, was, acl) {
		await grant(db.uid, role, was, acl)
		await refresh()
		db = databaseBy(db.uid) ?? db
		await draw()
	}

	function shown(name, password) {
		replace(add, h('section', h('h2', 'Password of ', named(name)), h('p', copyable(password)), h('p.help', 'Shown only now.'), h('button', {type: 'button', onclick: () => { replace(add); draw() }}, 'Done')))
		add.scrollIntoView({block: 'nearest'})
	}

	function forms(roles, rules) {
		const name = h('input', {required: true, autocomplete: 'off', spellcheck: 'false'}), choices = rules.map(a => [a.uid, a.name])
		const may1 = select(choices), may2 = select(choices), free = roles.filter(r => !db.roles_permissions.some(g => g.role_uid === r.uid)), who = select(free.map(r => [r.uid, r.name]))
		replace(add, h('div.two',
			h('section', h('h2', 'Add an application'), form([field('Name', name), field('May', may1)], 'Add', async () => {
				const made = await ask('POST', `/v1/bdbs/${db.uid}/users`, {name: name.value, redis_acl_uid: +may1.value})
				await draw()
				shown(made.name, made.password)
			})),
			free.length > 0 && h('section', h('h2', 'Let a role in'), form([field('Role', who), field('May', may2)], 'Let in',
				() => change(+who.value, 0, +may2.value)))))
	}

	draw().catch(error => replace(list, h('p.refused', error.message)))
	return [list, add]
}
