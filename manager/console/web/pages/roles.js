// Roles: what people may do in the console, and with which data.

import {ask, get} from '../api.js'
import {databases, may, refresh} from '../data.js'
import {act, field, form, h, named, select, table} from '../dom.js'
import {changes, confirm, confirmed, grant, save} from '../writes.js'
import {may1, managements} from './people.js'

export async function roles([uid]) {
	const [all, acls] = await Promise.all([get('/v1/roles'), get('/v1/redis_acls')]), role = all.find(r => r.uid === +uid)
	if (uid === 'new' || role) return one(role ?? {management: 'db_viewer', users: []}, acls)
	const acl = uid => acls.find(a => a.uid === uid)?.name ?? uid
	const data = r => [...r.all_bdbs_redis_acl_uid ? ['All Databases: ' + acl(r.all_bdbs_redis_acl_uid)] : [],
		...databases.flatMap(db => db.roles_permissions.filter(g => g.role_uid === r.uid).map(g => `${db.name}: ${acl(g.redis_acl_uid)}`))]
	return h('div', h('div.head', h('p', 'A role grants management permissions (control plane) and access to data (data plane).'), may('create_role') && h('a.button.first', {href: '#/access/roles/new'}, 'Add role')),
		table(['Role', 'Cluster management role', 'Data access', 'Users'], all.map(r => [h('a', {href: '#/access/roles/' + r.uid}, named(r.name)), may1(r), h('div', data(r).map(text => h('div', named(text)))), r.users.join(', ')])))
}

function one(r, acls) {
	const name = h('input', {value: r.name ?? '', required: true, autocomplete: 'off', maxlength: 192}), management = select(Object.entries(managements), r.management)
	const only = new Set(r.resources?.flatMap(x => x.uids).map(Number)), limit = h('input', {type: 'checkbox', checked: !!r.resources})
	const boxes = databases.map(db => h('input', {type: 'checkbox', value: db.uid, checked: only.has(db.uid)}))
	const some = h('fieldset.field.boxes', h('legend', 'Managed databases'), h('div', h('label', limit, ' Only selected databases'), boxes.map((box, i) => h('label', box, ' ', named(databases[i].name)))))
	const aclSelect = chosen => Object.assign(select([['', 'No access'], ...acls.map(a => [a.uid, a.name])], chosen), {disabled: !may('update_bdb')})
	const everywhere = aclSelect(r.all_bdbs_redis_acl_uid || '')
	const data = databases.map(db => ({db, control: aclSelect(db.roles_permissions.find(g => g.role_uid === r.uid)?.redis_acl_uid ?? '')}))
	const was = data.map(d => d.control.value)
	const draw = () => {
		some.hidden = !['db_viewer', 'db_member'].includes(management.value)
		for (const box of boxes) box.parentElement.hidden = !limit.checked
		for (const {control} of data) control.options[0].textContent = everywhere.value ? 'Inherited' : 'No access'
	}
	everywhere.addEventListener('input', draw)
	management.addEventListener('input', draw)
	limit.addEventListener('input', draw)
	draw()
	const values = () => ({name: name.value, management: management.value, all_bdbs_redis_acl_uid: +everywhere.value,
		resources: !some.hidden && limit.checked ? [{type: 'db', uids: boxes.filter(b => b.checked).map(b => b.value)}] : []})
	let initial = values()
	return h('div', h('h2', r.uid ? named(r.name) : 'Add role'), form([field('Name', name),
		field('Cluster management role', management, 'None allows only data access. Viewers can read, members can also change databases, and a User Manager manages users, roles and ACLs.'), some,
		h('fieldset.field.boxes', h('legend', 'Data access (Redis ACL)'), h('div', h('label.pair', h('b', 'All Databases'), everywhere),
			h('p.help', 'Includes databases that are created later. An ACL for a single database takes precedence.'), data.map(({db, control}) => h('label.pair', named(db.name), control))))], r.uid ? 'Save' : 'Add role', async () => {
		const edited = changes(initial, values()), affected = data.filter((d, i) => was[i] && d.control.value !== was[i]).map(d => d.db.name)
		const effects = [(edited.management || edited.resources) && 'The permissions of this role in the console and the API change immediately.',
			'all_bdbs_redis_acl_uid' in edited && 'Its access to all databases changes immediately, also for open connections.',
			affected.length > 0 && ['Its users lose their current access to: ', named(affected.join(', ')), '.']]
		if (r.uid && effects.some(Boolean)) await confirm('Save', ...effects)
		r = r.uid ? await save('/v1/roles/' + r.uid, r, edited) : await ask('POST', '/v1/roles', values()) // a second try changes it
		initial = values()
		for (const [i, {db, control}] of data.entries()) {
			if (control.value === was[i]) continue
			await grant(db.uid, r.uid, +was[i], +control.value)
			was[i] = control.value
		}
		await refresh()
		return '#/access/roles'
	}, h('a.button', {href: '#/access/roles'}, 'Cancel')),
	r.uid && may('delete_role') && h('section.remove', h('h2', 'Remove this role'), h('p', r.users.length ? `First remove it from these users: ${r.users.join(', ')}.` : 'No user has this role.'),
		act('Remove role', async () => {
			await confirmed('Remove role', '/v1/roles/' + r.uid, now => [[named(now.name), ' is deleted permanently, with its access to all databases.']])
			return '#/access/roles'
		})))
}
