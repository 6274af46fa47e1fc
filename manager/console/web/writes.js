// Writes that cannot undo somebody else's change, and the question before a destructive one.
//
// Each write reads the resource again and sends its ETag as If-Match. Sending the ETag from when the
// page was opened would be simpler, but would refuse a form for changes to fields that it leaves alone.

import {ask} from './api.js'
import {Canceled, form, h} from './dom.js'

const same = (a, b) => JSON.stringify(a) === JSON.stringify(b)

/** changes returns the fields of after that differ from before, also within nested objects. */
export function changes(before, after) {
	const nested = key => before[key]?.constructor === Object && after[key]?.constructor === Object
	return Object.fromEntries(Object.keys(after).filter(key => !same(before[key], after[key]))
		.map(key => [key, nested(key) ? changes(before[key], after[key]) : after[key]]))
}

async function read(path) {
	const how = {}, now = await ask('GET', path, undefined, how)
	return [now, {headers: how.etag && {'If-Match': how.etag}}]
}

/** update writes what change derives from the current resource, and starts again after a concurrent write. */
export async function update(path, change, method = 'PUT') {
	for (let attempt = 1; ; attempt++) {
		const [now, how] = await read(path)
		try {
			return await ask(method, path, change(now), {...how, within: 60000})
		} catch (error) {
			if (error.status !== 412 || attempt === 5) throw error
		}
	}
}

/** stale is the error for a change that is based on an outdated value. */
export const stale = what => new Error(`somebody else has changed ${what}, so it was not saved. Reload the page to see the current value`)

/** save writes the edited fields, unless one of them no longer has its value in loaded. */
export async function save(path, loaded, edited) {
	if (!Object.keys(edited).length) return loaded
	return update(path, now => {
		const conflicts = Object.keys(edited).filter(key => !same(loaded[key], now[key]))
		if (conflicts.length) throw stale(conflicts.join(', '))
		return edited
	})
}

/**
 * confirm asks before an action, and throws Canceled unless the user agrees. The focus starts on Cancel.
 * @param {string} action the label of the button @param {...any} text what will happen, and any fields
 */
export const confirm = (action, ...text) => confirmAction(action, () => {}, ...text)

/**
 * confirmAction is confirm for an action that runs while the dialog is open. If it fails, the dialog shows why and keeps its fields.
 * @param {string} action @param {() => any} run @param {...any} text
 */
export function confirmAction(action, run, ...text) {
	return new Promise((agreed, canceled) => {
		const close = () => {
			removeEventListener('hashchange', close)
			dialog.close()
			dialog.remove()
			canceled(new Canceled())
		}
		const cancel = h('button', {type: 'button', autofocus: true, onclick: close}, 'Cancel')
		const content = form([h('h2', action + '?'), text.filter(Boolean).map(part => part instanceof Node ? part : h('p', part))], action, async () => {
			cancel.disabled = true
			try { await run() } finally { cancel.disabled = false }
			agreed()
			close()
		}, cancel)
		const dialog = h('dialog.confirm', {'aria-label': action, onclose: close, oncancel: e => cancel.disabled && e.preventDefault()}, content)
		content.querySelector('button.first').className = 'danger'
		addEventListener('hashchange', close)
		document.body.append(dialog)
		dialog.showModal()
	})
}

/**
 * confirmed describes an action on the current resource and asks. The write is refused if the resource
 * changes while the question is open.
 * @param {(now: object) => any[]} describe @param {(how: object) => Promise} write by default a DELETE
 */
export async function confirmed(action, path, describe, write = how => ask('DELETE', path, undefined, how)) {
	const [now, how] = await read(path)
	await confirm(action, ...describe(now))
	return write(how)
}

/** grant gives a role an ACL in a database, or none with 0, if it still has the ACL was. Other roles keep theirs. */
export const grant = (database, role, was, acl) => update('/v1/bdbs/' + database, ({roles_permissions: all}) => {
	const has = all.find(g => g.role_uid === role)?.redis_acl_uid ?? 0
	if (acl && has !== was && has !== acl) throw stale('the ACL of this role')
	return {roles_permissions: [...all.filter(g => g.role_uid !== role), ...(acl ? [{role_uid: role, redis_acl_uid: acl}] : [])]}
})
