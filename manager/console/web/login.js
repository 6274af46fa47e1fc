// Logging in, as a page and above any page: nothing that was typed there is lost when a session ends.

import {ask, Refused} from './api.js'
import {me} from './data.js'
import {field, form, h} from './dom.js'

/** loginForm calls done when there is a session. */
export function loginForm(done, name = '') {
	const user = h('input', {required: true, autocomplete: 'username', spellcheck: 'false', autocapitalize: 'none', value: name, autofocus: !name}),
		password = h('input', {type: 'password', required: true, autocomplete: 'current-password', autofocus: !!name})
	const fresh = h('input', {type: 'password', autocomplete: 'new-password'}), more = h('div', {hidden: true}, field('New password', fresh, 'Fill this in to change your password.'))
	return form([field('Email', user, 'Or your user name.'), field('Password', password), more], 'Log in', async () => {
		const changes = !!fresh.value
		if (changes) {
			await ask('PUT', '/v1/users/password', {username: user.value, old_password: password.value, new_password: fresh.value}, {once: true, as: [user.value, password.value]})
			password.value = fresh.value
			fresh.value = ''
		}
		try {
			await ask('POST', '/v1/session', {username: user.value, password: password.value}, {once: true})
		} catch (error) {
			if (error instanceof Refused && error.code === 'password_expired') {
				more.hidden = false
				fresh.required = true
				fresh.focus()
			}
			// Users with only data access cannot log in, but may change their password here.
			if (error.code === 'unauthorized_action') more.hidden = false
			throw changes ? new Error('your password was changed, but ' + error.message) : error
		}
		await done()
	})
}

let asking = null, changing = null

/** another has somebody go on with a new password: his session ends with the old one, and nobody is to ask him meanwhile. */
export function another(name, old, fresh) {
	const change = async () => {
		await ask('PUT', '/v1/users/password', {old_password: old, new_password: fresh})
		await ask('POST', '/v1/session', {username: name, password: fresh}, {once: true})
	}
	return changing = change().finally(() => { changing = null })
}

/** askPassword has somebody log in above the page, and returns true then. Where nothing is shown yet there is a page for that. */
export function askPassword() {
	if (!me.name) return false
	if (changing) return changing.then(() => true, () => true)
	return asking ??= again().finally(() => { asking = null })
}

const same = who => who.uid === me.uid && who.name === me.name

async function again() {
	// There may be a new session, of this window or of another one, since the request was sent.
	const self = () => ask('GET', '/v1/users/self', undefined, {once: true})
	if (await self().then(same, () => false)) return true
	return new Promise(done => {
		const dialog = h('dialog.ask-password', {'aria-labelledby': 'again', oncancel: e => e.preventDefault()}, h('h2', {id: 'again'}, 'Log in again'),
			h('p.quiet', 'You were logged out. What you have typed is still there.'),
			loginForm(async () => {
				if (!same(await self())) return location.reload() // the page shows what somebody else may see
				dialog.close()
				dialog.remove()
				done(true)
			}, me.email || me.name))
		document.body.append(dialog)
		dialog.showModal()
	})
}
