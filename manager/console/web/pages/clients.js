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
		const inherited = roles.filter(r => r.all_bdbs_redis_acl_uid && !db.roles_permissions.some(g => g.role_uid === r.uid))
		const path = name => `/v1/bdbs/${db.uid}/users/${encodeURIComponent(name)}`
		replace(list,
			h('section', h('h2', 'Database users'), h('p.quiet', 'These users, typically applications, can access only this database.'),
				table(['Name', 'Redis ACL', ''], users.map(u => [named(u.name), rule(u.redis_acl_uid), able && h('span.tools',
					act('Add a password', async () => shown(u.name, (await ask('POST', path(u.name) + '/passwords', {})).password), {kind: '.small'}),
					act('Remove', async () => {
						await confirm('Remove', [named(u.name), ' is disconnected from ', named(db.name), ', and its passwords are deleted.'])
						await ask('DELETE', path(u.name))
						await draw()
					}, {kind: '.small'}))]), 'None yet.')),
			h('section', h('h2', 'Roles'), h('p.quiet', 'Cluster users can connect if one of their roles is listed here.'),
				table(['Role', 'Redis ACL', ''], [...inherited.map(r => [named(r.name), rule(r.all_bdbs_redis_acl_uid), h('span.quiet', 'From All Databases')]), ...db.roles_permissions.map(g => [named(role(g.role_uid)), rule(g.redis_acl_uid), able && act('Revoke', async () => {
					await confirm('Revoke', ['Users of the role ', named(role(g.role_uid)), ' lose the access that it gives them to ', named(db.name), '.'],
						roles.find(r => r.uid === g.role_uid)?.all_bdbs_redis_acl_uid && 'The role’s ACL for All Databases then applies instead.')
					await change(g.role_uid, g.redis_acl_uid, 0)
				}, {kind: '.small'})])], 'None yet.')))
		if (able) forms(roles, rules)
	}

	async function change(role, was, acl) {
		await grant(db.uid, role, was, acl)
		await refresh()
		db = databaseBy(db.uid) ?? db
		await draw()
	}

	function shown(name, password) {
		replace(add, h('section', h('h2', 'Password of ', named(name)), h('p', copyable(password)), h('p.help', 'It is shown only once.'), h('button', {type: 'button', onclick: () => { replace(add); draw() }}, 'Done')))
		add.scrollIntoView({block: 'nearest'})
	}

	function forms(roles, rules) {
		const name = h('input', {required: true, autocomplete: 'off', spellcheck: 'false'}), choices = rules.map(a => [a.uid, a.name])
		const may1 = select(choices), may2 = select(choices), free = roles.filter(r => !db.roles_permissions.some(g => g.role_uid === r.uid)), who = select(free.map(r => [r.uid, r.name]))
		replace(add, h('div.two',
			h('section', h('h2', 'Add a database user'), form([field('Name', name), field('Redis ACL', may1)], 'Add', async () => {
				const made = await ask('POST', `/v1/bdbs/${db.uid}/users`, {name: name.value, redis_acl_uid: +may1.value})
				await draw()
				shown(made.name, made.password)
			})),
			free.length > 0 && h('section', h('h2', 'Grant a role access'), form([field('Role', who), field('Redis ACL', may2)], 'Grant',
				() => change(+who.value, 0, +may2.value)))))
	}

	draw().catch(error => replace(list, h('p.refused', error.message)))
	return [list, add]
}
